FROM debian:trixie-slim
# Pulumi's Docker provider runs `docker system dial-stdio` on the host.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends openssh-server docker-cli \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --create-home deploy \
 && mkdir -p /run/sshd /home/deploy/.ssh
CMD echo "$AUTHORIZED_KEY" > /home/deploy/.ssh/authorized_keys \
 && if [ -n "$HOST_KEY" ]; then echo "$HOST_KEY" > /etc/ssh/ssh_host_ecdsa_key; rm -f /etc/ssh/*.pub; fi \
 && groupmod --non-unique --gid "$(stat -c %g /run/docker.sock)" deploy \
 && exec /usr/sbin/sshd -D -e
