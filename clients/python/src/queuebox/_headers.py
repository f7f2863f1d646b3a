"""The headers of a received message."""

from typing import Any


class Headers(dict[str, str]):
    """Finds a name in any letter case, because senders and proxies spell it as they like."""

    def __missing__(self, name: str) -> str:
        for stored, value in self.items():
            if stored.lower() == name.lower():
                return value
        raise KeyError(name)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and any(stored.lower() == name.lower() for stored in self)

    def get(self, name: str, default: Any = None, /) -> Any:
        return self[name] if name in self else default  # noqa: SIM401 - This is that method.
