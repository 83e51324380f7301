import type { Profiler } from 'node:inspector'
import t from 'tap'
import type { CpuTime, ProfileRecording } from '../../../lib/platform/node/profiling/recorder.ts'
import { findingsOf } from './findings.ts'

function frameOf(text: string) {
  const [functionName = '', file] = text.split('@')
  return { functionName, url: file ? `/skedia/${file}` : '', scriptId: '', lineNumber: 6, columnNumber: 0 }
}

function linesOf(recording: ProfileRecording): readonly string[] {
  return findingsOf(recording, { count: 1000, unit: 'request' }, 1).map((line) =>
    line.trim().replace(/ +/g, ' '),
  )
}

/** Each stack has a number of samples, which are a millisecond apart. */
function cpuLines(stacks: Readonly<Record<string, number>>, cpu?: CpuTime): readonly string[] {
  const nodes: Profiler.ProfileNode[] = []
  const samples = Object.entries(stacks).flatMap(([stack, count]) => {
    for (const [depth, text] of stack.split(' > ').entries()) {
      if (depth > 0) nodes.at(-1)?.children?.push(nodes.length)
      nodes.push({ id: nodes.length, callFrame: frameOf(text), children: [] })
    }
    return Array<number>(count).fill(nodes.length - 1)
  })
  const profile = { nodes, samples, timeDeltas: samples.map(() => 1000), startTime: 0, endTime: 0 }
  return linesOf({ tool: 'flame', profile, ...(cpu && { cpu }) })
}

const member = {
  '(idle)': 100,
  'pump@raft/driver/driver.ts > flush@raft/wal/wal.ts > sync@lib/platform/node/disk.ts > fdatasync': 50,
  'pump@raft/driver/driver.ts > put@store/mvcc/mvcc.ts > crc32c@lib/platform/crc32c.ts': 30,
  'pump@raft/driver/driver.ts > send@lib/platform/node/network/frames.ts > writev': 15,
  '(garbage collector)': 5,
}

t.test(
  'system calls and helpers count for their caller, and a wait for the disk is no CPU time',
  async (t) => {
    t.same(cpuLines(member, { mainThreadMs: 60, processMs: 80 }), [
      'busy 100 ms (50.0 %)',
      '50.0 % fdatasync in flush raft/wal/wal.ts:7',
      '',
      'µs of CPU time per request, over 1,000 requests',
      '30.0 37.5 % MVCC',
      '15.0 18.8 % TLS and HTTP',
      '10.0 12.5 % WAL',
      '5.0 6.3 % garbage collection',
      '20.0 25.0 % other threads',
      '80.0 100.0 % total',
    ])
  },
)

t.test('an idle process, and one that reports less about its CPU time, still have a total', async (t) => {
  t.equal(cpuLines(member).at(-1), '100.0 100.0 % total')
  t.equal(cpuLines(member, { mainThreadMs: 0, processMs: 80 }).at(-1), '80.0 100.0 % total')
  t.notMatch(cpuLines({ '(idle)': 9 }).join(), 'NaN')
})

t.test('the allocations of a built-in function count for its caller', async (t) => {
  const parse = { callFrame: frameOf('parse'), selfSize: 3e6, children: [] }
  const decode = { callFrame: frameOf('decode@lib/api/meta/codec.ts'), selfSize: 1e6, children: [parse] }
  const head = { callFrame: frameOf('(root)'), selfSize: 0, children: [decode] }
  t.match(
    linesOf({ tool: 'heapprofiler', profile: { head } }).join('\n'),
    /4 MB\n75.0 % parse in decode .*kB allocated per request.*4.0 100.0 % codecs/s,
  )
})
