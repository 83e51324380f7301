import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { ForwardResult } from '../../raft/raft-node.ts'
import { ClusterFixture } from '../cluster.fixture.ts'

/** Builds a follower whose forwarded entries wait until the test responds as the leader. */
async function waitingForLeader() {
  const cluster = new ClusterFixture({ seed: 1n, members: 1 })
  await cluster.start()
  await cluster.waitUntilFormed()
  const { raft, service } = defined(cluster.leader()?.member, 'member').inspect
  const forwarded: ((result: ForwardResult) => void)[] = []
  raft.proposeOrForward = (_data, done) => {
    forwarded.push(done)
  }
  const responders: unknown[] = []
  const propose = async (count: number) => {
    for (let i = 0; i < count; i += 1)
      service.replica.propose({ kind: 'tick' }, (response) => responders.push(response))
    await cluster.world.run(1)
  }
  return { replica: service.replica, forwarded, responders, propose }
}

void t.test('forwarded writes count against the limit until the leader responds', async (t) => {
  const { replica, forwarded, responders, propose } = await waitingForLeader()
  await propose(replica.limits.proposalsMax)
  t.equal(responders.length, 0)
  await propose(1)
  t.match(responders, [{ code: 'too-many-requests' }])
  for (const done of forwarded.splice(0)) done({ accepted: false, reason: 'timeout', leaderId: undefined })
  await propose(1)
  t.equal(forwarded.length, 1)
})

void t.test('a write completes immediately if its index is learned after it was applied', async (t) => {
  const { replica, forwarded, responders, propose } = await waitingForLeader()
  await propose(1)
  const { index, term } = replica.machine.state
  forwarded[0]?.({ accepted: true, index, term })
  t.match(responders, [{ code: 'unknown-outcome' }])
})
