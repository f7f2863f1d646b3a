import signal
from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from queuebox.django._settings import configured_worker


class Command(BaseCommand):
    help = "Handles the messages of a source, as the setting QUEUEBOX_WORKERS describes it."
    # Some checks connect to the database, and a worker must start while that is down.
    requires_system_checks = ()

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("source", help="a key of QUEUEBOX_WORKERS")
        parser.add_argument("--due", action="store_true", help="handle what is due, and exit")

    def handle(self, *args: Any, **arguments: Any) -> None:
        source = arguments["source"]
        worker, handler = configured_worker(source)
        if arguments["due"]:
            self.stdout.write(f"messages processed: {worker.handle_due(handler)}")
            return
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: worker.stop())
        self.stdout.write(f"handling the messages of {source}")
        self.stdout.flush()
        worker.run(handler)
