"""Backups of a broker's folder, restores from them, and the commands of docs/operate/backup.md."""

import shutil


def restore_without_loss(broker, backup):
    broker.stop()
    shutil.rmtree(broker.data / "metadata")
    backup.rename(broker.data / "metadata")
    report = broker.restore_metadata().stdout
    assert "lost: " not in report, report
    broker.start()
    return report
