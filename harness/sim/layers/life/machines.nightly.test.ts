/** Three machines with all of their components cost too much for the generated seeds. */
import t from 'tap'
import { survivorTarget } from '../../../workloads/life/pod-claims.ts'
import { lifeLayer } from './layer.ts'

const timeout = 600_000

t.setTimeout(timeout)
void t.test('work goes on without any one machine, during and after other faults', { timeout }, async (t) => {
  const command = { kind: 'command', atMs: 300, durationMs: 100, when: 'previous-fault' }
  const actions = ['pause', 'pause', 'resume', 'kill', 'cut', 'pause']
  const schedule = [
    ...actions.map((action) => ({ ...command, action, target: survivorTarget })),
    { ...command, action: 'power-off', target: 'node/n1' },
  ]
  const layer = lifeLayer('life')
  const { run } = await layer.run(layer.parse({ scope: 'life', seed: '4', machines: 3, schedule }), {})
  t.same(run.verdict.violations, [])
  t.same(run.misses, [])
})
