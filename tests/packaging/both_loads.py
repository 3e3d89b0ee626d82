"""The loads of both protocols from tests/lib, at a rate that brokers under emulation can bear."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor

import pulsar
from binaries import oxbowctl
from load import KafkaLoad, PulsarLoad, count_losses
from virtual_machine import DEADLINE

PAUSE = 1  # second between the records of each producer
# Fewer empty fetches and attempts to connect than in other tests.
PATIENT = {"fetch.wait.max.ms": 2000, "reconnect.backoff.ms": 1000, "reconnect.backoff.max.ms": 3000}


class BothLoads(contextlib.ExitStack):
    """At its end, both topics must hold each acknowledged record once and in order."""

    def __init__(self, web_url, pulsar_url, bootstrap):
        super().__init__()
        self.web_url, self.pulsar_url, self.bootstrap = web_url, pulsar_url, bootstrap

    def ctl(self, *words):
        options = "--url", self.web_url, "--service-url", self.pulsar_url, "--request-timeout", DEADLINE
        return oxbowctl(*options, *words, timeout=DEADLINE).stdout

    def start(self):
        # Without it, a message is stored twice if a restart loses its receipt.
        self.ctl("namespaces", "set-deduplication", "public/default", "--enable")
        logger = pulsar.ConsoleLogger(pulsar.LoggerLevel.Warn)
        client = pulsar.Client(self.pulsar_url, operation_timeout_seconds=DEADLINE, logger=logger)
        self.callback(client.close)
        self.pulsar = self.enter_context(PulsarLoad(client, "numbers", redeliveries=True, pause=PAUSE))
        # librdkafka's threads spin while a broker is slow to answer, so they get a lower priority than the emulator.
        with ThreadPoolExecutor(initializer=os.nice, initargs=(15,)) as pool:
            self.kafka = pool.submit(self.enter_context, KafkaLoad(self.bootstrap, "orders", PAUSE, **PATIENT)).result()
        self.advance()

    def advance(self):
        self.kafka.advance(DEADLINE)
        self.pulsar.advance(seconds=DEADLINE)

    def verify(self):
        self.advance()
        sent = self.pulsar.finish()
        self.close()
        stored = [int(line) for line in self.ctl("consume", "numbers").splitlines()]
        assert stored == list(range(sent)), count_losses(range(sent), stored)
        print(f"Kafka: {len(self.kafka.acked)} records, {self.kafka.losses}. Pulsar: {sent}, {self.pulsar.losses}.")
