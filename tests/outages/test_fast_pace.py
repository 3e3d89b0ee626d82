"""Fast writes go on wherever stopping them would protect nothing."""

from cloud import PulsarLoad, await_writes
from records import Load


def test_a_short_silence_of_the_bucket_loses_nothing(cloud):
    victim = cloud.start().busiest()
    with Load(cloud.bootstrap, "load") as load, PulsarLoad(cloud.url, "pulsar") as messages:
        with cloud.cut_off(victim, cloud.bucket):
            assert not cloud.host_of[victim].reaches(cloud.host_of[cloud.bucket])
        await_writes(cloud.bootstrap)
        load.advance()
        messages.advance()
