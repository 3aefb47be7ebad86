"""Why a read of a bank had a wrong total."""
