"""A job queue that assigns each job to one worker at a time until it is finished.

A worker holds a lease, which it renews while it runs. An alarm revokes the job when the lease expires.
The response texts are replicated state and must not change.
"""

import inspect
import json
from collections import OrderedDict
from collections import OrderedDict as OrderedDictOf
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any

from paxosd_client import AppError, AppRequest, run_app

Job = dict[str, Any]

MAX_JOB_LENGTH = 100_000  # store larger input in a file and pass its name
MAX_NAME_LENGTH = 200
MAX_SHOWN = 100

now: AppRequest  # the current request
last_id = 0
# Jobs by id. `aside` is the dead-letter queue, and `planned` holds jobs that are scheduled for later.
waiting: OrderedDictOf[int, Job] = OrderedDict()
taken: OrderedDictOf[int, Job] = OrderedDict()
aside: OrderedDictOf[int, Job] = OrderedDict()
planned: OrderedDictOf[int, Job] = OrderedDict()


def put(job: str, limit: int = 3, at_ms: int = 0) -> dict[str, int]:
    """Adds a job that is available immediately or from `at_ms`. After `limit` failed attempts it is set
    aside.
    """
    global last_id
    if len(job) > MAX_JOB_LENGTH:
        raise AppError(f"a job is a text of at most {MAX_JOB_LENGTH} characters")
    last_id += 1
    jobs = planned if at_ms > now.time_ms else waiting
    jobs[last_id] = {"id": last_id, "job": job, "limit": limit, "attempt": 0, "failures": 0, "reason": ""}
    if jobs is planned:
        now.later(str(last_id), at_ms)
    return {"id": last_id}


def take(worker: str = "", lease_ms: int = 10_000) -> Job | None:
    """Assigns the oldest waiting job. Returns None if there is none."""
    if not waiting:
        return None
    id, job = waiting.popitem(last=False)
    taken[id] = {**job, "attempt": job["attempt"] + 1, "worker": worker[:MAX_NAME_LENGTH], "lease_ms": lease_ms}
    renew(id, taken[id]["attempt"])
    return taken[id]


def renew(id: int, attempt: int) -> None:
    now.later(str(id), now.time_ms + current(id, attempt)["lease_ms"])


def finish(id: int, attempt: int) -> None:
    del taken[current(id, attempt)["id"]]


def fail(id: int, attempt: int, reason: str = "") -> None:
    """Records a failed attempt. The job returns to the end of the queue, or is set aside at its limit."""
    job = {**current(id, attempt), "reason": reason[:MAX_NAME_LENGTH]}
    job["failures"] += 1
    del taken[id]
    (waiting if job["failures"] < job["limit"] else aside)[id] = job


def give_back(id: int, attempt: int) -> None:
    """Returns a job to the front of the queue without counting a failure, when its worker shuts down."""
    waiting[id] = current(id, attempt)
    waiting.move_to_end(id, last=False)
    del taken[id]


def give_up(id: int, attempt: int, count: int) -> None:
    """Ignored. Earlier releases of jobs.py report an unresponsive worker this way; the alarm now handles
    that.
    """


def retry(id: int) -> None:
    """Requeues a job that was set aside and resets its failure count."""
    if id not in aside:
        raise AppError(f"job {id} isn't set aside")
    waiting[id] = {**aside.pop(id), "failures": 0}


def drop(id: int) -> None:
    """Deletes a job that is not running."""
    if not any(jobs.pop(id, None) for jobs in (waiting, planned, aside)):
        raise AppError(f"job {id} neither waits nor is set aside")


def look() -> dict[str, Any]:
    """Returns the state of the queue, including the oldest jobs that were set aside."""

    def members(jobs: Iterable[Job], *names: str) -> list[Job]:
        return [{name: job[name] for name in names} for job in jobs]

    return {
        "waiting": len(waiting),
        "planned": len(planned),
        # Earlier releases of jobs.py expect a count, which they pass to give_up.
        "taken": [{**job, "count": 0} for job in members(taken.values(), "id", "attempt", "lease_ms", "worker")],
        "aside": len(aside),
        "failed": members(islice(aside.values(), MAX_SHOWN), "id", "reason"),
    }


def current(id: int, attempt: int) -> Job:
    """Returns the job if this attempt is still the current one."""
    if id not in taken or taken[id]["attempt"] != attempt:
        raise AppError(f"attempt {attempt} at job {id} is over")
    return taken[id]


OPERATIONS = {each.__name__: each for each in (put, take, renew, finish, fail, give_back, give_up, retry, drop, look)}


def answer(value: str, operations: Mapping[str, Callable[..., Any]]) -> str:
    """Calls the function named by `op` with the other members. A value can be any text; invalid ones are
    rejected.
    """
    try:
        given = json.loads(value)
        operation = operations[given.pop("op")]
        parameters = inspect.signature(operation).parameters
        inspect.signature(operation).bind(**given)
        fits = all(type(each) is parameters[name].annotation for name, each in given.items())
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        fits = False
    if not fits:
        raise AppError('say {"op":"put","job":"TEXT"}; there are ' + ", ".join(operations))
    return json.dumps(operation(**given), ensure_ascii=False)


def handle(value: str, request: AppRequest) -> str:
    global now
    now = request
    for job in [job for job in taken.values() if "count" in job][:200]:  # taken under an earlier release, which set no alarm
        del job["count"]
        renew(job["id"], job["attempt"])
    return answer(value, OPERATIONS)


def later(value: str, request: AppRequest) -> None:
    """Handles an expired lease or a scheduled job that is due."""
    id = int(value)
    if id in taken:
        fail(id, taken[id]["attempt"], "its worker has died")
    elif id in planned:
        waiting[id] = planned.pop(id)


def read(value: str, request: AppRequest) -> str:
    return answer(value, {"look": look})


def save(path: str) -> None:
    with open(path, "w") as file:
        json.dump([last_id, *(list(jobs.values()) for jobs in (waiting, taken, aside, planned))], file)


def load(path: str) -> None:
    global last_id
    with open(path) as file:
        last_id, *saved = json.load(file)
    for jobs, those in zip((waiting, taken, aside, planned), saved, strict=False):
        jobs.clear()
        jobs.update((job["id"], job) for job in those)


if __name__ == "__main__":
    run_app(handle, read=read, save=save, load=load, later=later)
