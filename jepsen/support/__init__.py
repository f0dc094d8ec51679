"""The clusters, servers and clients that several pytest suites use. No module here imports a suite."""
