"""Adds tasks for workers of the Python library, and checks their results."""

import threading
from http import HTTPStatus

import parley

from .load import MAX_OUTAGE_SECONDS, DataLossError, Load

KIND = "square"
INTERVAL_SECONDS = 1


def square(task):
    return task.payload**2


class Tasks(Load):
    def __init__(self, producer, workers):
        super().__init__("tasks of Python workers", INTERVAL_SECONDS)
        self._producer = producer
        self._pending = None
        self._workers = [
            threading.Thread(target=client.work, args=(KIND, square), kwargs={"name": f"worker-{number}"}, daemon=True)
            for number, client in enumerate(workers)
        ]
        for worker in self._workers:
            worker.start()

    def step(self, number):
        self._pending = self._pending or self._producer.add_task(KIND, number)
        try:
            task = self._producer.task(self._pending, wait=MAX_OUTAGE_SECONDS)
        except parley.APIError as error:
            if error.status == HTTPStatus.NOT_FOUND:
                raise DataLossError(f"the task {self._pending} is lost") from error
            raise
        if not task.finished:
            raise TimeoutError(f"the task {task.id} is still {task.state}")
        if task.state != "completed" or task.json() != number**2:
            raise DataLossError(f"the square of {number} is {task}")
        self._pending = None

    def lost_data(self):
        return [f"worker-{number} has stopped" for number, worker in enumerate(self._workers) if not worker.is_alive()]
