"""Most assertions are in the helper modules, where pytest explains them only on request."""

import pytest

pytest.register_assert_rewrite("bucket_cluster", "cell", "features", "queues", "registry_cell", "topics")
