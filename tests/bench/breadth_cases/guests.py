"""A guest takes many topics over from a Pulsar cluster, and prepares them for Pulsar again."""

from .scene import Scene
from .session import Session, until

guests = Scene("guest-topics", 100, stores=("guest",))


@guests.case("topics with a subscription each, at Pulsar", flags="each once")
def fill(session: Session) -> None:
    with Session([session.server.pulsar], session.n, session.folder, session.show) as pulsar:
        for name in session.names("t"):
            pulsar.rest("PUT", f"persistent/public/default/{name}/subscription/audit")


@guests.case("another guest asks for its rights", "POST brokers/internal/guest-rights")
def prove_rights(session: Session) -> None:
    session.internal("guest-rights", namespaces=["public/default"])


guests.calls("""
    each: oxbowctl pulsar check
    each once: oxbowctl pulsar take --all --wait
    each once: oxbowctl pulsar give-back
    each once: oxbowctl pulsar take
    oxbowctl pulsar status
    console pulsar public/default
""")


@guests.case("Pulsar stops", flags="each once")
def stop_pulsar(session: Session) -> None:
    session.server.pulsar.stop()
    until(lambda: not session.rest("GET", "pulsar/status").json()["pulsarBrokers"], "Pulsar has left")


guests.calls("""
    each once: oxbowctl pulsar finish
    each single: oxbowctl storage hand-back default
""")
