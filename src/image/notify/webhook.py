"""Posts messages to a webhook in the format of its service, and backs off after a failed delivery."""

import base64
import http.client
import json
import re
import ssl
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple
from urllib.parse import quote, unquote, urlsplit

from metrics import Metric

MAX_RETRY_SECONDS = 600

WEBHOOK_HELP = {"message_waiting_seconds": "Seconds for which delivery to the webhook has been failing."}


class Message(NamedTuple):
    cluster: str
    health: str
    reasons: Sequence[str]
    text: str
    clients: str = ""
    recovery: str = ""
    causes: Sequence[Mapping[str, Any]] = ()


def payload(host: str, message: Message, path: str = "") -> Mapping[str, Any]:
    """The JSON body for the webhook's service. Names of databases and slots come from users, and must not become mentions or links."""
    text = message.text
    if host.startswith("hooks.slack"):
        return {"text": text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")}
    if host.endswith(("discord.com", "discordapp.com")):
        return {"content": re.sub(r"([\\*_~`|>])", r"\\\1", text)[:2000], "allowed_mentions": {"parse": []}}
    if host == "chat.googleapis.com":  # rejects unknown fields
        return {"text": text}
    # A Teams workflow, on one of many hosts. It accepts any field but shows only cards; a custom workflow may read the other fields.
    if path.endswith("/triggers/manual/paths/invoke"):
        lines = [
            {"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]} for line in text.splitlines()
        ]
        card = {"type": "AdaptiveCard", "version": "1.2", "body": lines}
        attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
        return {**message._asdict(), "type": "message", "attachments": [attachment]}
    return message._asdict()


class NoRedirect(urllib.request.HTTPRedirectHandler):
    """urllib would follow a redirect with a GET, which drops the message."""

    def redirect_request(self, *_: object) -> None:
        return None


def post(url: str, message: Message, ca: str = "", timeout: float = 10) -> None:
    """`ca` is an additional CA certificate to trust, as PEM. Raises OSError, HTTPException or ValueError."""
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):  # a URL that is stored as a secret has not been validated
        raise ValueError("the webhook's URL does not begin with https://")
    headers = {"Content-Type": "application/json", "User-Agent": "postgres-cluster"}
    if parts.username is not None:
        user = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {base64.b64encode(user.encode()).decode()}"
    address = parts._replace(netloc=parts.netloc.rpartition("@")[2], fragment="").geturl()
    body = json.dumps(payload(parts.hostname or "", message, parts.path)).encode()
    request = urllib.request.Request(quote(address, safe="%/:?#[]@!$&'()*+,;=~"), body, headers)
    context = ssl.create_default_context()
    if ca:
        context.load_verify_locations(cadata=ca)
        # Python 3.13 is stricter than curl: it rejects a CA from plain `openssl req -x509`, which has no key usage extension.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    opener = urllib.request.build_opener(NoRedirect, urllib.request.HTTPSHandler(context=context))
    with opener.open(request, timeout=timeout) as response:
        response.read(1000)


def redacted_reason(error: Exception, url: str) -> str:
    """Describes an error without any word of the URL, which is a secret. A response may quote part of the URL, re-encoded or truncated."""
    output = error.read(200).decode(errors="replace") if isinstance(error, urllib.error.HTTPError) else ""
    text = " ".join(unquote(f"{error} {output}").split())
    secret = unquote(url).split("://", 1)[-1]
    return re.sub(r"\w{4,}", lambda word: "..." if word[0] in secret else word[0], text)


class Webhook:
    def __init__(self, clock: Callable[[], float], send: Callable[[str, Message, str], None] = post) -> None:
        self.clock, self.send = clock, send
        self.url = self.ca = ""
        self.reset()

    def reset(self) -> None:
        self.since: float | None = None
        self.reason, self.pause, self.next = "", 5.0, 0.0

    def configure(self, url: str, ca: str = "") -> None:
        if (url, ca) != (self.url, self.ca):
            self.url, self.ca = url, ca
            self.reset()

    @property
    def is_due(self) -> bool:
        return self.clock() >= self.next

    def deliver(self, message: Message) -> bool:
        try:
            self.send(self.url, message, self.ca)
        except (OSError, http.client.HTTPException, ValueError) as error:
            self.reason = redacted_reason(error, self.url)
            self.since = self.since or self.clock()
            self.pause = min(2 * self.pause, MAX_RETRY_SECONDS)
            self.next = self.clock() + self.pause
            return False
        self.reset()
        return True

    def metrics(self) -> Iterable[Metric]:
        waits = self.clock() - self.since if self.since is not None else 0
        yield Metric("message_waiting_seconds", waits, {"reason": self.reason} if self.reason else {})
