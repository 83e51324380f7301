/** The process inside the namespaces. Its argument is the `RunOptions` as JSON. */
import { setMaxListeners } from 'node:events'
import { messageOf } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { startStubResolver } from './isolation.ts'
import { runConformance } from './run.ts'

const platform = createNodePlatform({ component: 'conformance', logLevel: 'silent' })
const interruption = new AbortController()
// Each running process adds a listener to this signal.
setMaxListeners(0, interruption.signal)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.on(signal, () => interruption.abort(new Error('interrupted')))
const resolver = await startStubResolver()
try {
  const results = await runConformance(JSON.parse(process.argv[2] ?? ''), {
    platform,
    signal: interruption.signal,
    print: (line) => process.stdout.write(`${line}\n`),
  })
  process.exitCode = results.every(({ verdict }) => verdict === 'passed' || verdict === 'skipped') ? 0 : 1
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`)
  process.exitCode = 2
} finally {
  interruption.abort()
  resolver.close()
}
