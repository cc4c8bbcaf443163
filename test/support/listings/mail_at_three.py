"""Combines an alarm and a call, to send a mail at 03:00 UTC."""

from paxosd_client import run_app

HOUR_MS = 3_600_000

def three(now_ms):  # the next 03:00 UTC
    return now_ms + 24 * HOUR_MS - (now_ms - 3 * HOUR_MS) % (24 * HOUR_MS)

def handle(text, request):  # schedule one mail for 03:00
    request.later(text, three(request.time_ms))
    return "at three"

def later(text, request):
    if request.called == "":  # the alarm; otherwise the outcome of the call
        request.call("mail", "To: ann@example.com\nSubject: It is three\n\n" + text)

run_app(handle, later=later)
