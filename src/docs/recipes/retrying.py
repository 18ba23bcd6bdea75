import logging
import time
from typing import Any

from redis import Redis, exceptions


def call(r: Redis, *command: object) -> Any:
    while True:
        try:
            return r.execute_command(*command)
        except exceptions.AuthenticationError:
            raise
        except (
            exceptions.ConnectionError,
            exceptions.TimeoutError,
            exceptions.TryAgainError,
            exceptions.ClusterDownError,
        ) as e:
            logging.info("retrying %s: %s", command[0], e)
        except exceptions.ResponseError as e:
            if not str(e).startswith(("CLUSTERDOWN", "TRYAGAIN", "UNKNOWN", "UNBLOCKED")):
                raise
        time.sleep(0.2)
