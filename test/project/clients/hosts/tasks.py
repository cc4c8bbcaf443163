"""`tasks.py POOL` runs two tasks in a Celery worker. The broker is the working directory."""

import sys

import celery

celery.maybe_patch_concurrency(["--pool=" + sys.argv[1]])

import shop  # noqa: E402

app = celery.Celery(broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": ".", "data_folder_out": ".", "polling_interval": 0.05}
app.conf.worker_enable_remote_control = False


@app.task
def work():
    shop.work()


for _ in range(2):
    work.delay()
app.worker_main(["--quiet", "worker", "--pool=" + sys.argv[1], "--concurrency=2", "--without-mingle", "--without-gossip"])
