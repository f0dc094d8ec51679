"""The stores whose repeats of a test run only in `make test-long`."""

import pytest

LONG_SWIFT = pytest.param("swift", marks=pytest.mark.long)
LONG_TAHOE = pytest.param("tahoe", marks=pytest.mark.long)
