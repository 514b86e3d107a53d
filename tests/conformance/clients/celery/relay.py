"""Celery as a relay and as its worker: see ../run.sh."""

import os
import sys
import time

from celery import Celery
from kombu.exceptions import OperationalError

sentinels = os.environ["SENTINELS"].split()
# Sentinel
app = Celery(broker=";".join("sentinel://" + address for address in sentinels))
app.conf.broker_transport_options = {"master_name": "mymaster"}


@app.task(name="note")
def note(number):
    time.sleep(0.02)
    with open(os.environ["NOTES"], "a", encoding="utf-8") as file:
        file.write("%d\n" % number)


if __name__ == "__main__":
    for line in sys.stdin:
        try:
            note.delay(int(line))
            print(int(line), flush=True)
        except OperationalError as error:
            print("-%s" % error, flush=True)
