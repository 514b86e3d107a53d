"""Renders the chart without a cluster."""

import json
import subprocess

import yaml


def render(helm, chart, *settings, options=None, values=()):
    """The objects that the chart makes, as text and as values. `options` are those of lockstepd; `values` are NAME=JSON."""
    words = [word for setting in settings for word in ("--set", setting)]
    words += [word for value in ("options=" + json.dumps(options or {}), *values) for word in ("--set-json", value)]
    command = [helm, "template", "lockstep", chart] + words
    text = subprocess.run(command, stdout=subprocess.PIPE, check=True, text=True).stdout
    return text, [document for document in yaml.safe_load_all(text) if document]
