"""The jobs of the RQ and Celery examples. $REDIS_URL names the gateway, and $KEY_PREFIX begins Celery's keys and channels."""
import os

from holder import hold

VISIBILITY_S = 2


def count_words(text):
    hold()
    return len(text.split())


if "CELERY" in os.environ:
    from celery import Celery

    app = Celery("tasks", broker=os.environ["REDIS_URL"] + "/0", backend=os.environ["REDIS_URL"] + "/1")
    app.conf.broker_transport_options = {"visibility_timeout": VISIBILITY_S}
    if prefix := os.environ.get("KEY_PREFIX"):
        # To restore a task, Kombu 5.2 watches unacked_key without the global prefix. The name itself must therefore be allowed.
        app.conf.broker_transport_options.update(global_keyprefix=prefix, unacked_key=prefix + "unacked")

    @app.task
    def add(x, y):
        return x + y

    @app.task(acks_late=True)
    def multiply(x, y):
        hold()
        return x * y
