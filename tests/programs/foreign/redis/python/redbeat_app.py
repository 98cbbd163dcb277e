"""A Celery application for `celery beat` with RedBeat. It prints a line whenever it sends its one task."""

import os

from celery import Celery, signals

app = Celery(broker="memory://")
app.conf.update(
    redbeat_redis_url=os.environ["BEAT_URL"],
    redbeat_key_prefix=os.environ["BEAT_PREFIX"],
    redbeat_lock_timeout=3,
    beat_scheduler="redbeat.RedBeatScheduler",
    beat_max_loop_interval=0.5,
    beat_schedule={"tick": {"task": "tick", "schedule": 0.5}},
    worker_redirect_stdouts=False,
)


@signals.after_task_publish.connect
def tell(**_):
    print("a tick was sent", flush=True)
