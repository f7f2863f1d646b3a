"""An application's tests, for Django's own runner and test database."""

import warnings

from django.db import transaction
from django.test import TestCase, TransactionTestCase

from queuebox import Message, OutboxMessage
from queuebox.django import apublish, publish
from queuebox.django.testing import QueueBoxMixin


async def ship(message: Message, connection: object) -> None:
    await apublish(OutboxMessage("shipped", message.payload))


class PublishTest(QueueBoxMixin, TestCase):
    def test_a_missing_atomic_is_a_warning(self) -> None:
        with self.assertWarnsRegex(RuntimeWarning, "atomic") as caught:
            publish(OutboxMessage("placed", 1))
        self.assertEqual(caught.filename, __file__)

    def test_messages_of_the_open_transaction_are_listed(self) -> None:
        with warnings.catch_warnings(action="error"), transaction.atomic():
            publish(OutboxMessage("placed", 2))
        self.assertEqual(self.queuebox.published(), [OutboxMessage("placed", 2)])


class HandlerTest(QueueBoxMixin, TransactionTestCase):
    def test_a_message_is_handled(self) -> None:
        self.queuebox.receive("orders", {"order": 7}, idempotency_key="1")
        self.assertEqual(self.handle_due("orders"), 1)
        self.assertEqual(self.queuebox.published(), [OutboxMessage("shipped", {"order": 7})])

    def test_the_next_test_finds_empty_tables(self) -> None:
        self.test_a_message_is_handled()
