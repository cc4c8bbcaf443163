module paxosd

go 1.27
