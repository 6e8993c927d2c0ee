FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends python3-django python3-psycopg \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /srv
RUN django-admin startproject shop . && python3 manage.py startapp orders
COPY models.py tests.py orders/
COPY production.py urls.py shop/
ENV DJANGO_SETTINGS_MODULE=shop.production
CMD ["sh", "-c", "python3 manage.py makemigrations orders && python3 manage.py migrate && exec python3 manage.py runserver --noreload 0.0.0.0:8000"]
