"""The program whose files the capture test replicates: python3 main.py SCRATCH PLANS, in the parent of `files`."""
import json
import os
import signal
import sys
import threading

import linux


def create_actor(number, plan, scratch):
    # Each import takes a noticeable part of a seed's time.
    if plan.get('has_journal_commands'):
        from journal_actor import JournalActor
        return JournalActor(number, plan, scratch)
    if plan['type'] == 'sqlite':
        from sqlite_actor import SqliteActor
        return SqliteActor(number, plan, scratch)
    from file_actor import FileActor
    return FileActor(number, plan, scratch)


def main(scratch, plans):
    linux.exit_with_parent()
    os.umask(0o022)
    actors = [create_actor(number, plan, scratch) for number, plan in enumerate(json.loads(plans))]
    for actor in actors:
        if actor.plan['is_process']:
            actor.fork(actor.run)
    for actor in actors:
        if not actor.plan['is_process']:
            threading.Thread(target=actor.guard, args=[actor.run]).start()
    signal.pause()


main(*sys.argv[1:])
