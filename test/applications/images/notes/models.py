from django.db import models


class Note(models.Model):
    text = models.TextField(primary_key=True)
