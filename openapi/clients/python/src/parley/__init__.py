"""Synchronous and asyncio clients for the Parley coordination service."""

from . import txn
from ._async_client import AsyncClient
from ._client import Client
from ._errors import (
    APIError,
    ClosedError,
    FinalError,
    GapError,
    LostError,
    OutcomeUnknownError,
    ParleyError,
    UnavailableError,
)
from ._holds import Claim, Hold, Lease, Lock
from ._models import AddedID, Change, Instance, Item, Leader, Message, Schedule, Task, TopicMessage

__all__ = [
    "APIError",
    "AddedID",
    "AsyncClient",
    "Change",
    "Claim",
    "Client",
    "ClosedError",
    "FinalError",
    "GapError",
    "Hold",
    "Instance",
    "Item",
    "Leader",
    "Lease",
    "Lock",
    "LostError",
    "Message",
    "OutcomeUnknownError",
    "ParleyError",
    "Schedule",
    "Task",
    "TopicMessage",
    "UnavailableError",
    "txn",
]
