"""A minimal controller on the official Python client: every Database gets a Secret and a Service.

    skedia test-controller --manifests config --scenario steps -- python3 controller.py [partial-create]

It exits on any unexpected error, and relies on being restarted.
"""
import secrets
import sys

from kubernetes import client, config, watch

config.load_kube_config()
core = client.CoreV1Api()


def create(method, database, fields):
    """Returns False if the object already exists."""
    meta = database["metadata"]
    owner = {"apiVersion": "example.com/v1", "kind": "Database", "name": meta["name"], "uid": meta["uid"]}
    try:
        method(meta["namespace"], {"metadata": {"name": meta["name"], "ownerReferences": [owner]}, **fields})
    except client.ApiException as error:
        if error.status != 409:
            raise
        return False
    return True


databases = client.CustomObjectsApi().list_cluster_custom_object
for event in watch.Watch().stream(databases, "example.com", "v1", "databases"):
    if event["type"] == "DELETED":
        continue
    is_new = create(core.create_namespaced_secret, event["object"], {"stringData": {"password": secrets.token_hex()}})
    if is_new or "partial-create" not in sys.argv:
        create(core.create_namespaced_service, event["object"], {"spec": {"ports": [{"port": 5432}]}})
