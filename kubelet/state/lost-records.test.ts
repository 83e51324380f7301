import t from 'tap'
import type { ContainerStatus } from '../../lib/api/types.ts'
import { withLostRecords } from './lost-records.ts'
import { endedOf, fixtureNowMs, podWithSpec, testContainerRecord } from '../testing/pod-fixtures.ts'

const pod = podWithSpec()
const terminated = { exitCode: 0, finishedAt: '2026-01-01T00:00:00Z', containerID: 'skedia://c-0' }

function recover(records: Parameters<typeof withLostRecords>[0], status: Partial<ContainerStatus>) {
  const containerStatuses = [
    { name: 'c', image: 'web', imageID: '', ready: false, restartCount: 0, ...status },
  ]
  return withLostRecords(records, { pod, statuses: [{ containerStatuses }], wallMs: fixtureNowMs })
}

t.test('a container that was reported as running, and has no record, has exited', async (t) => {
  const status = { containerID: 'skedia://c-1', restartCount: 1, state: { running: {} } }
  t.match(recover([], { ...status, lastState: { terminated } }), [
    { id: 'c-1', attempt: 1, state: 'exited', isExitUnknown: true },
    { id: 'c-0', attempt: 0, state: 'exited', exitCode: 0 },
  ])
})

t.test('a reported exit code replaces one that the node has lost', async (t) => {
  const lost = endedOf('c', 137, { isExitUnknown: true })
  t.match(recover([lost], { containerID: 'skedia://c-0', state: { terminated } }), [
    { sandboxId: lost.sandboxId, exitCode: 0, isExitUnknown: false },
  ])
})

t.test('an outdated status changes nothing', async (t) => {
  const records = [endedOf('c', 1, { attempt: 4 }), testContainerRecord('c', { attempt: 5 })]
  t.same(recover(records, { containerID: 'skedia://c-0', state: { terminated } }), records)
  t.same(recover([], { state: { waiting: { reason: 'ContainerCreating' } } }), [])
})
