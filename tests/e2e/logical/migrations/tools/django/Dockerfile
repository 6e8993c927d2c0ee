FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends python3-django python3-psycopg \
 && rm -rf /var/lib/apt/lists/*
COPY . /srv/
ENV DJANGO_SETTINGS_MODULE=settings PYTHONPATH=/srv
