"""A step for `bellhop work --post`, with Flask. test_web_services.py says what the paths do."""

import time

from flask import Flask, abort, request

app = Flask(__name__)


@app.before_request
def check_token():
    if request.headers.get("Authorization") != "Bearer the-token":
        abort(401)


@app.post("/ok")
def ok():
    return "OK"


@app.post("/upper")
def upper():
    time.sleep(0.03)
    if b"BAD" in request.get_data():
        return "no such order", 422
    return request.get_data().upper(), {"Bellhop-Result": "true", "Amqp-Headers": '{"by":"flask"}'}
