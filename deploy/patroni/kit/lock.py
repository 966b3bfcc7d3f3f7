"""Patroni's access to the API, changed so that the loss of one server, or of their majority, demotes no primary."""
from urllib.parse import urlsplit

from patroni.dcs import kubernetes
from patroni.dcs.kubernetes import K8sClient, Kubernetes, KubernetesError, ObjectCache, k8s_config
from patroni.ha import Ha
from urllib3.exceptions import ReadTimeoutError

from election import is_revoked
from override import override
from settings import ACCOUNT

kubernetes.SERVICE_TOKEN_FILENAME = str(ACCOUNT / "token")

# A frozen server keeps a watch open and silent. The lock changes in each cycle, whereas idle pods do not.
LOCK_SILENCE_SECONDS = 7
POD_SILENCE_SECONDS = 30


def discover_servers(dcs, name):
    """
    Makes a request try each server in turn, as `bypass_api_service` does. That setting lists the servers inside
    requests, which can double the time until a primary that is cut off demotes itself. The server on the
    machine of the member `name` comes first, because it does not die without the member.
    """
    client = dcs._api._api_client
    client._api_servers_cache = client._get_api_servers([*client.api_servers_cache, k8s_config.server])
    pod = dcs._pods.get(name)
    own = [one for one in client._api_servers_cache if pod and urlsplit(one).hostname == pod.status.host_ip]
    preferred = own or client._api_servers_cache
    if client._base_uri not in preferred:
        client.set_base_uri(preferred[0])


@override(K8sClient.ApiClient)
def _refresh_api_servers_cache(_original, _self, _updating=False):
    pass


@override(ObjectCache)
def _watch(_original, self, version):
    timeouts = (self._retry.deadline / 3, LOCK_SILENCE_SECONDS if self._name else POD_SILENCE_SECONDS)
    return self._func(_request_timeout=timeouts, _preload_content=False, watch=True, resource_version=version)


@override(ObjectCache)
def _do_watch(original, self, version):
    try:
        original(self, version)
    except ReadTimeoutError:
        pass  # The caller lists again, on another server if this one does not respond.


def outage_unless_lost(dcs, is_written):
    """
    Patroni demotes a primary at once if a write of the lock is rejected, as when the retry of a write that timed out
    conflicts with it. While the lock names this member, the failsafe check decides instead.
    """
    lock = dcs._kinds.get(dcs.leader_path)
    if not is_written and lock and (lock.metadata.annotations or {}).get("leader") == dcs._name:
        raise KubernetesError("failed to renew the lock")
    return is_written


@override(Kubernetes)
def update_leader(original, self, *args):
    return outage_unless_lost(self, original(self, *args))


@override(Kubernetes)
def attempt_to_acquire_leader(original, self):
    return outage_unless_lost(self, original(self))


@override(Ha)
def update_failsafe(original, self, leader):
    """
    A primary whose lock has expired and whose pod is gone or not ready gets no clients. If a standby reads that in the
    API, the outage is the primary's own, and failsafe would keep it from being replaced. Nor may a primary go on
    that this standby no longer follows.
    """
    if is_revoked(self):
        return "The lock was not renewed, and this standby has stopped receiving"
    cluster = self.dcs.cluster
    if cluster and cluster.is_unlocked():
        pod = self.dcs._pods.get(leader["name"])
        conditions = pod and pod.status and pod.status.conditions or []
        if not any((one.type, one.status) == ("Ready", "True") for one in conditions):
            return "The lock has expired, and the pod is not ready"
    return original(self, leader)


@override(Kubernetes)
def _create_config_service(_original, self):
    self._should_create_config_service = False
