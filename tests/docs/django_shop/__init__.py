"""A Django project that runs in containers, with the packages of requirements/django.txt."""
