// Usage: NAME up BASE_PORT, and later NAME down. This release had no library.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { assertFields, skedia } from './command.mjs'

const [name = '', action, basePort] = process.argv.slice(2)
const own = ['--name', name]

if (action === 'up') {
  skedia(64, 'nonsense')
  skedia(1, 'status', ...own)
  const flags = ['--detach', '--json', '--runtime=fake', '--apiservers=1', '--nodes=1', `--base-port=${basePort}`]
  const events = skedia(0, 'up', ...own, ...flags).trim().split('\n').map((line) => JSON.parse(line))
  assertFields(events.find(({ type }) => type === 'step'), { string: 'name detail', number: 'v ms n of' })
  assertFields(events.find(({ type }) => type === 'ready'), { string: 'kubeconfig', number: 'v readyMs' })

  const status = JSON.parse(skedia(0, 'status', ...own, '-o', 'json'))
  assertFields(status, { string: 'name dir endpoint kubeconfig leader', number: 'v', object: 'runtime impairments' })
  assert.deepEqual([status.v, status.quorum, status.toleratesLosing, status.runtime.kind], [1, true, 1, 'fake'])
  assertFields(status.members[0], { string: 'name role', number: 'pid term commitIndex lag restarts', boolean: 'healthy' })
  assertFields(status.processes[0], { string: 'name kind state', number: 'pid restarts upMs', boolean: 'ready' })

  const { clusters } = JSON.parse(skedia(0, 'ls', '-o', 'json'))
  const listed = clusters.find((cluster: { name: string }) => cluster.name === name)
  assert.deepEqual([listed.state, listed.members, listed.nodes, listed.runtime], ['running', 3, 1, 'fake'])
  assert.ok(existsSync(skedia(0, 'kubeconfig', ...own).trim()))
} else {
  const killed = JSON.parse(skedia(0, 'kill', 'leader', ...own, '--json'))
  assertFields(killed, { string: 'name leader', number: 'pid failoverMs acknowledged' })
  assert.deepEqual([killed.type, killed.role, killed.lost, killed.quorum], ['kill', 'leader', 0, true])
  const stopped = JSON.parse(skedia(0, 'down', ...own, '--purge', '--json'))
  assert.deepEqual([stopped.v, stopped.type, stopped.name, stopped.purged], [1, 'down', name, true])
}
