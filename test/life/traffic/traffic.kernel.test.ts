/** A short sequence on two nodes. */
import t from 'tap'
import { enterUserMachine } from '../../e2e/host/user-machine.ts'
import { sendTrafficThrough } from './run.ts'

const machine = await enterUserMachine(t)
const timeout = 400_000

t.setTimeout(timeout)
await t.test('traffic goes on through restarts, a rollout and down', { timeout }, (t) =>
  sendTrafficThrough(t, machine, {
    flags: '--minimal --nodes 2',
    isRootless: false,
    services: [
      { external: 'Local', internal: 'Local', hasAffinity: false },
      { external: 'Cluster', internal: 'Cluster', hasAffinity: true },
    ],
    policy: { ports: 'name', peers: 'pods' },
    events: [
      { kind: 'pods-without-proxy', node: 'n2' },
      { kind: 'restart', processes: ['p1', 'n2', 'c1', 'f1'], hasApi: false },
      { kind: 'rollout' },
      { kind: 'down' },
    ],
  }),
)
