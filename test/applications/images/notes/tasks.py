from celery import Celery
from django.apps import apps
from django.db import Error

app = Celery("notes")
app.config_from_object("django.conf:settings", namespace="CELERY")


@app.task(autoretry_for=[Error], default_retry_delay=10, max_retries=100)
def store(text):
    apps.get_model("notes.Note").objects.get_or_create(text=text)
