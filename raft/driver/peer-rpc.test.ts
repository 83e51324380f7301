import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { toMemberId, toTerm } from '../types.ts'
import { PeerRpc } from './peer-rpc.ts'

const self = toMemberId('1')
const other = toMemberId('2')

void t.test('a response that could not be sent is retried a bounded number of times', async (t) => {
  const world = new SimWorld(1n)
  const { clock, random } = world.startProcess({ name: 'm1', machine: world.machine('m1') }).platform
  const rpc = new PeerRpc({
    self,
    clock,
    random,
    forwardTimeoutMs: () => 4000,
    term: () => toTerm(1),
    route: () => ({ to: 'wait' }),
    propose: () => ({ accepted: false, reason: 'not-leader', leaderId: undefined }),
    onAppendedFor: () => {},
    onPeerRequest: (_from, data, respond) => respond(data),
    onDirty: () => {},
  })
  const data = new TextEncoder().encode('who?')
  rpc.receive({ type: 'peer-request', from: other, to: self, term: toTerm(1), requestId: 7, data })
  let given = 0
  for (let round = 0; round < 60; round += 1) {
    for (const message of rpc.flush()) {
      t.match(message, { type: 'peer-response', to: other, requestId: 7 })
      given += 1
      rpc.notSent(defined(message, 'the response'))
    }
    await world.run(50)
  }
  t.equal(given, 21)
  t.equal(rpc.isDirty, false)
  rpc.close()
})
