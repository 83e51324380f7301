/** The manual's commands that take too long for `manual.kernel.test.ts`. */
import { cpSync } from 'node:fs'
import t from 'tap'
import { testTimeoutMs } from '../cluster.ts'
import { ManualReader } from './reader.ts'

t.setTimeout(3 * testTimeoutMs)

t.test('checks, profiles and changes of members', { timeout: 3 * testTimeoutMs }, async (t) => {
  const reader = new ManualReader()
  t.teardown(() => reader.close())
  await reader.open(t)
  // installation.nightly.test.ts runs the commands of the package managers.
  await reader.follow('docs/installation.md', 'Installation', { skipped: /^(npm|pnpm|yarn) / })
  const checks = await reader.follow('docs/guides/checking.md', 'Checking a cluster', {
    failing: /serializable|replay/,
  })
  t.match(
    await reader.run(/skedia replay .*/.exec(checks)?.[0] ?? 'false'),
    /held/,
    'the printed command works',
  )
  t.match(await reader.follow('docs/tutorials/profiling.md', 'Targets and load'), /\.html/)
  await reader.follow('docs/guides/operations.md', 'Members and nodes')
  await reader.follow('docs/troubleshooting.md', 'Pods are simulated')
  await reader.follow('docs/guides/configuration.md', 'Shell completion')
  await reader.run('skedia down')
  await reader.follow('docs/guides/kind-and-k3d.md', 'Names')
  cpSync('examples', `${reader.terminal.directory}/examples`, { recursive: true })
  const prose = { skipped: /bin\/manager/, failing: /partial-create/ }
  t.match(
    await reader.follow('docs/guides/test-controller.md', 'Test your controller', prose),
    /missing: Service/,
  )
})
