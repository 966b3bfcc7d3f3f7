"""The kit changes Patroni's classes in place, since Patroni creates their instances itself."""
import functools


def override(owner):
    """Replaces the method of the same name. The function receives the original as its first argument."""
    def replace(function):
        original = getattr(owner, function.__name__)

        @functools.wraps(original)
        def method(*args, **kwargs):
            return function(original, *args, **kwargs)

        setattr(owner, function.__name__, method)
    return replace
