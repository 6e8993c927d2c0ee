FROM debian:trixie-slim
# Pulumi's Docker provider runs `docker system dial-stdio` on the host.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends openssh-server docker-cli \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --create-home deploy \
 && mkdir -p /run/sshd /home/deploy/.ssh
CMD echo "$AUTHORIZED_KEY" > /home/deploy/.ssh/authorized_keys \
 && groupmod --non-unique --gid "$(stat -c %g /run/docker.sock)" deploy \
 && exec /usr/sbin/sshd -D -e
