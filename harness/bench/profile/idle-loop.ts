/**
 * An event loop with nothing to do. When it is late, so is the
 * machine. Runs until it gets SIGTERM or its parent is gone.
 */
process.stdin.resume()
process.once('SIGTERM', () => process.exit()) // by itself the signal would leave the probe no time to write
