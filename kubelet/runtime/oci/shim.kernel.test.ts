import t from 'tap'
import { sleep } from '../../../lib/platform/clock.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { machineArchitecture } from './machine.ts'
import shimProgram from './shim.pl' with { type: 'text' }
import { parseExit, shimArguments, systemCallsOf } from './shim.ts'

const { clock, files, processes } = createNodePlatform({ component: 'test', logLevel: 'error' })

t.test('the shim reports an exit even if it never sees SIGCHLD', async (t) => {
  const bundle = t.testdir({ 'shim.pl': shimProgram })
  const runtime = `${bundle}/runtime`
  const exitFile = `${bundle}/exit`
  // The "container" closes its output at once, so end of file cannot wake the shim either.
  files.write(runtime, '#!/bin/sh\n(sleep 0.3; exit 7) >/dev/null 2>&1 &\necho $! >pid\n', { mode: 0o755 })
  const paths = {
    program: `${bundle}/shim.pl`,
    systemCalls: systemCallsOf(machineArchitecture()),
    runtime,
    runtimeRoot: bundle,
    bundle,
    log: `${bundle}/log`,
    exitFile,
  }
  const shim = shimArguments({ ...paths, id: 'test', stdin: undefined, hasTty: false })
  const blockSignal = 'sigprocmask(SIG_BLOCK, POSIX::SigSet->new(SIGCHLD)); exec "perl", @ARGV'
  await processes.run({ command: 'perl', args: ['-MPOSIX', '-e', blockSignal, ...shim], timeoutMs: 20_000 })
  const deadlineMs = clock.monotonicMs() + 20_000
  while (!files.exists(exitFile) && clock.monotonicMs() < deadlineMs) await sleep(clock, 20)
  t.equal(parseExit(files.readText(exitFile))?.exitCode, 7)
})
