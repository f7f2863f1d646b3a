"""Prints the requests for sender_examples.yaml with their credentials, as JSON. It reads nothing of the manifests.

Usage: sender_examples.py DIRECTORY_OF_THE_LIBRARIES SENDERS_AS_JSON
"""

import hmac
import json
import sys
from datetime import UTC, datetime
from urllib.parse import parse_qsl

from senders import NOW, SECRET, b64, key_pair, library

WRONG_SECRET = "whsec_YW5vdGhlciBzZWNyZXQ="
KEYS = {SECRET: key_pair(), WRONG_SECRET: key_pair()}


def credentials(name, secret, url, headers, body):
    """The headers with which a sender proves itself. Empty for one that has only a token in its URL."""

    def mac(text, algorithm="sha256"):
        return hmac.digest(secret.encode(), text.encode(), algorithm)

    now = datetime.fromtimestamp(NOW, UTC)
    match name:
        case "adyen":
            return {"Authorization": "Basic " + b64(f"adyen:{secret}".encode())}
        case "github" | "meta":
            return {
                "X-Hub-Signature-256": "sha256=" + mac(body).hex(),
                "X-Hub-Signature": "sha1=" + mac(body, "sha1").hex(),
            }
        case "gitlab":
            return {"X-Gitlab-Token": secret}
        case "hubspot":
            return {
                "X-HubSpot-Signature-v3": b64(mac(f"POST{url}{body}{NOW}000")),
                "X-HubSpot-Request-Timestamp": f"{NOW}000",
            }
        case "jira":
            return {"X-Hub-Signature": "sha256=" + mac(body).hex()}
        case "linear":
            return {"Linear-Signature": mac(body).hex()}
        case "paddle":
            return {"Paddle-Signature": f"ts={NOW};h1={mac(f'{NOW}:{body}').hex()}"}
        case "sendgrid":
            _, sign = KEYS[secret]
            prefix = "X-Twilio-Email-Event-Webhook"
            return {f"{prefix}-Signature": sign(f"{NOW}{body}"), f"{prefix}-Timestamp": str(NOW)}
        case "shopify":
            return {"X-Shopify-Hmac-Sha256": b64(mac(body))}
        case "slack":
            return {"X-Slack-Signature": "v0=" + mac(f"v0:{NOW}:{body}").hex(), "X-Slack-Request-Timestamp": str(NOW)}
        case "square":
            return {"x-square-hmacsha256-signature": b64(mac(url + body))}
        case "stripe":
            return {"Stripe-Signature": f"t={NOW},v1={mac(f'{NOW}.{body}').hex()}"}
        case "svix":
            signature = library("svix.webhooks").Webhook(secret).sign(headers["svix-id"], now, body)
            return {"svix-signature": signature, "svix-timestamp": str(NOW)}
        case "trello":
            return {"X-Trello-Webhook": b64(mac(body + url, "sha1"))}
        case "twilio":
            signer = library("twilio.request_validator").RequestValidator(secret)
            return {"X-Twilio-Signature": signer.compute_signature(url, dict(parse_qsl(body)))}
        case "woocommerce":
            return {"X-WC-Webhook-Signature": b64(mac(body))}
        case "xero":
            return {"x-xero-signature": b64(mac(body))}
        case "zendesk":
            time = now.strftime("%Y-%m-%dT%H:%M:%SZ")
            return {"x-zendesk-webhook-signature": b64(mac(time + body)), "x-zendesk-webhook-signature-timestamp": time}
        case "zoom":
            return {"x-zm-signature": "v0=" + mac(f"v0:{NOW}:{body}").hex(), "x-zm-request-timestamp": str(NOW)}
    return {}


def request(name, template, secret, number=1, attempt=1):
    text = json.dumps(template)
    token = "the+token" if secret == SECRET else "another"
    for placeholder, value in {"@N": number, "@TRY": attempt, "@SECRET": secret, "@TOKEN": token}.items():
        text = text.replace(placeholder, str(value))
    filled = json.loads(text)
    method, body = filled.get("method", "POST"), filled.get("body", "")
    path = f"{name}?{filled['query']}" if "query" in filled else name
    headers = {"Content-Type": "application/json"} | filled.get("headers", {})
    if method == "POST" and not filled.get("isOpen"):
        proof = credentials(name, secret, f"https://hooks.example.com/inbox/{path}", headers, body)
        headers |= proof
        if not proof:
            path += ("&" if "?" in path else "?") + f"token={secret}"
    return {"method": method, "path": path, "headers": headers, "body": body}


def requests_of(name, sender):
    requests = {
        "events": [request(name, sender, SECRET, number, attempt) for number, attempt in [(1, 1), (2, 1), (1, 2)]],
        "forged": [request(name, sender, WRONG_SECRET, 3)],
    }
    for kind in sender.keys() & {"keyless", "untyped"}:
        requests[kind] = request(name, {"body": sender[kind]}, SECRET)
    if handshake := sender.get("handshake"):
        requests["handshake"] = request(name, handshake, SECRET)
        if not handshake.get("isOpen"):
            requests["forged"].append(request(name, handshake, WRONG_SECRET))
    return requests


by_sender = {name: requests_of(name, sender) for name, sender in json.loads(sys.argv[2]).items()}
print(json.dumps({"secret": SECRET, "publicKey": KEYS[SECRET][0], "requests": by_sender}))
