package config

// mostQuotaBytes is 3/4 of the maximum size of a database (backend.MostBytes), as on 32-bit systems.
const mostQuotaBytes = 48 << 20
