/** A replicated counter. Run `node dist/raft/example.js NAME DIRECTORY [PORT]` for each of m1, m2 and m3. */
import { createNodePlatform } from '../lib/platform/node/platform.ts'
import { openRaftNode, type StateMachine, toLogIndex, toMemberId, toTerm } from './index.ts'
import { extendLineage, type Lineage } from './lineage.ts'

const [name, directory, port = '12380'] = process.argv.slice(2)
const members = [1, 2, 3].map((number) => ({
  id: toMemberId(String(number).padStart(16, '0')),
  name: `m${number}`,
  peerAddress: { host: '127.0.0.1', port: Number(port) + number },
}))
const self = members.find((member) => member.name === name)
if (!self || !directory) throw new Error('usage: example.js m1|m2|m3 DIRECTORY [PORT]')

let count = 0
let applied: ReturnType<StateMachine['applied']> = {
  index: toLogIndex(0),
  term: toTerm(0),
  confState: undefined,
}
let lineage: Lineage = []

// The counter is only in memory. So Raft keeps the whole log, replays it at each start, and needs no
// snapshots.
const stateMachine: StateMachine = {
  // oxlint-disable-next-line require-yield -- only a long batch has to yield
  *apply(entries) {
    const before = count
    for (const { entry, confState } of entries) {
      if (entry.kind === 'normal') count += entry.data[0] ?? 0
      applied = { index: entry.index, term: entry.term, confState: confState ?? applied.confState }
      lineage = extendLineage(lineage, entry)
    }
    if (count !== before) console.log(`${name} counts ${count}`)
  },
  applied: () => applied,
  lineage: () => lineage,
  appliedBeforeRestart: 0,
  durableIndex: () => toLogIndex(0),
  peers: () => undefined,
  checkpoint: (done) => done(new Error('this example keeps its whole log')),
  openSnapshot: noSnapshots,
  beginInstall: noSnapshots,
}

function noSnapshots(): never {
  throw new Error('this example takes no snapshots')
}

const platform = createNodePlatform({ component: self.name, logLevel: 'error' })
const node = await openRaftNode({
  platform,
  id: self.id,
  clusterId: 'c0ffee',
  directory: `${directory}/${name}`,
  members,
  listenPeer: self.peerAddress,
  tls: undefined,
  stateMachine,
})
await node.start({
  onLeadershipChange: ({ role, term }) => {
    if (role === 'leader') console.log(`${name} leads term ${term}`)
  },
  onForwarded: (data) => data,
  onPeerRequest: (_from, data, respond) => respond(data),
  onPeerSilent: () => {},
  onRemoved: () => {},
  onForked: () => platform.fatal(new Error("this member has another cluster's log")),
})

// Each member tries to add 1 every second, but only the leader's proposal is accepted.
setInterval(() => node.propose(Uint8Array.of(1)), 1000)
