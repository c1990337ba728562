"""Runs one Celery beat scheduler among many machines, and a task that never overlaps itself.

Start this on every machine. One beat runs; another takes over if it exits or its machine dies:

    lockctl elect --end-leftovers all beat -- celery -A celery_beat beat

That needs no change to the program. But a slow task can still be running when the next one is due,
and @holdfast.only_one prevents that. Start workers as usual:

    celery -A celery_beat worker

Both find the broker in $CELERY_BROKER_URL, and the cell in $HOLDFAST_ENDPOINTS.
"""

from celery import Celery

import holdfast

app = Celery("reports")
app.conf.beat_schedule = {"report": {"task": "send_report", "schedule": 60.0}}


@app.task(name="send_report")
@holdfast.only_one("reports/send")
def send_report() -> str:
    """The task returns None if another worker is already running it."""
    return "the report is sent"
