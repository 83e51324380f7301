/** An idle event loop, whose delay measures the machine's. Runs until SIGTERM or until its parent exits. */
process.stdin.resume()
process.once('SIGTERM', () => process.exit()) // lets the probe write its file
