module paxosd/test/emulator

go 1.27
