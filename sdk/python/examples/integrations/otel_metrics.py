"""Metrics of locks for OpenTelemetry: `Client(hooks=metric_hooks(get_meter("kunci")))`."""

from opentelemetry.metrics import Meter

from kunci_client import Hooks, KunciError, Loss

# The default buckets are meant for milliseconds.
BUCKETS = (0.001, 0.01, 0.1, 1, 10, 60, 600, 3_600)


def metric_hooks(meter: Meter) -> Hooks:
    """Records the time to acquire, the time held, and losses."""
    waits, holds = (
        meter.create_histogram(name, unit="s", explicit_bucket_boundaries_advisory=BUCKETS)
        for name in ("kunci.acquire.duration", "kunci.hold.duration")
    )
    losses = meter.create_counter("kunci.losses")

    def on_acquire(resource: str, waited: float, error: BaseException | None) -> None:
        attributes = namespace(resource)
        if error is not None:
            code = error.code if isinstance(error, KunciError) else None
            attributes["error.type"] = code or type(error).__name__
        waits.record(waited, attributes)

    def on_release(resource: str, held: float) -> None:
        holds.record(held, namespace(resource))

    def on_loss(resource: str, reason: Loss) -> None:
        losses.add(1, namespace(resource) | {"kunci.reason": reason.value})

    return Hooks(on_acquire=on_acquire, on_release=on_release, on_loss=on_loss)


def namespace(resource: str) -> dict[str, str]:
    """Labels `orders/42` as `orders`, because a series for each resource would be too many."""
    return {"kunci.namespace": resource.partition("/")[0]}
