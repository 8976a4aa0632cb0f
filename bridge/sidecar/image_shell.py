"""Looks for a shell in an image, with the operator's rights."""

from http import HTTPStatus

from bridge.sidecar.engine import open_engine


def image_has_shell(host: str, image: str) -> bool:
    """Return whether a local image has /bin/sh. The container for that is never started."""
    with open_engine(host) as engine:
        api = engine.api
        container = api.create_container(image, entrypoint=["/bin/sh"], network_disabled=True)
        try:
            url = f"{api.base_url}/v{api.api_version}/containers/{container['Id']}/archive"
            answer = api.head(url, params={"path": "/bin/sh"}, timeout=api.timeout)
        finally:
            api.remove_container(container, v=True)
        if answer.status_code == HTTPStatus.NOT_FOUND:
            return False
        answer.raise_for_status()
        return True
