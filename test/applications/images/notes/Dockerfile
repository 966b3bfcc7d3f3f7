FROM debian:trixie
RUN apt-get update && apt-get install -y python3-django python3-psycopg2 celery gunicorn
WORKDIR /app
COPY *.py login.html notes/
ENV DJANGO_SETTINGS_MODULE=notes.settings PYTHONPATH=/app PYTHONUNBUFFERED=1
RUN useradd --system django \
 && touch notes/__init__.py \
 && SECRET_KEY=build django-admin makemigrations notes
ARG TAG
RUN echo "$TAG" >/VERSION
USER django
EXPOSE 8000
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--workers", "2", "django.core.wsgi:get_wsgi_application()"]
