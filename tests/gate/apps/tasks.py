"""The jobs of the RQ and Celery examples. $REDIS_URL names the gateway."""
import os


def count_words(text):
    return len(text.split())


if "CELERY" in os.environ:
    from celery import Celery

    app = Celery("tasks", broker=os.environ["REDIS_URL"] + "/0", backend=os.environ["REDIS_URL"] + "/1")

    @app.task
    def add(x, y):
        return x + y
