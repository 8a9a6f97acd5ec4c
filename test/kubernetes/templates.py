"""Pods to send to the server."""

WEB = {"name": "web", "image": "web:1"}


def template(label="inject", annotations=None, **spec):
    """Without the account's token, whose volume has a random name."""
    return {"metadata": {"labels": {"bellhop": label} if label else {}, "annotations": annotations},
            "spec": {"automountServiceAccountToken": False, "containers": [WEB], **spec}}
