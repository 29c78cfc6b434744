"""Synchronous and asyncio clients for the Parley coordination service."""

from . import txn
from ._async_client import AsyncClient
from ._client import Client
from ._errors import (
    APIError,
    ClosedError,
    FinalError,
    GapError,
    InboxGapError,
    LostError,
    OutcomeUnknownError,
    ParleyError,
    UnavailableError,
)
from ._holds import Claim, Hold, Lease, Lock
from ._models import (
    AddedID,
    Change,
    GlobalSnapshot,
    InboxMessage,
    Instance,
    Item,
    Leader,
    Message,
    OutgoingMessage,
    Schedule,
    Task,
    TopicMessage,
)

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
    "GlobalSnapshot",
    "Hold",
    "InboxGapError",
    "InboxMessage",
    "Instance",
    "Item",
    "Leader",
    "Lease",
    "Lock",
    "LostError",
    "Message",
    "OutcomeUnknownError",
    "OutgoingMessage",
    "ParleyError",
    "Schedule",
    "Task",
    "TopicMessage",
    "UnavailableError",
    "txn",
]
