from django.contrib.auth.decorators import login_required
from django.contrib.auth.views import LoginView
from django.http import JsonResponse
from django.middleware.csrf import get_token
from django.urls import path

from .models import Note
from .tasks import store


@login_required
def notes(request):
    if request.method == "POST":
        # With the countdown, the last acknowledged writes are always in the queue and nowhere else.
        return JsonResponse({"task": store.apply_async([request.POST["text"]], countdown=5).id}, status=202)
    return JsonResponse({"token": get_token(request), "notes": list(Note.objects.values_list("text", flat=True))})


urlpatterns = [path("", notes), path("accounts/login/", LoginView.as_view(template_name="login.html", next_page="/"))]
