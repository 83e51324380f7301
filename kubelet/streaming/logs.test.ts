import t from 'tap'
import { security } from '../runtime/security.fixture.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { FakeRuntime } from '../runtime/fake/fake-runtime.ts'
import { formatRecord, type LogOptions, LogSource, splitRecords, tailPosition } from './logs.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const record = (text: string, tag = 'F', second = 0) =>
  `2026-01-01T00:00:0${second}.000000000Z stdout ${tag} ${text}`
const shown = { hasTimestamps: false, sinceMs: undefined, isStart: true }

t.test('only complete records are consumed', async (t) => {
  t.same(splitRecords(bytes('a\nb\nc')), { records: ['a', 'b'], lengthBytes: 4 })
  t.same(splitRecords(bytes('abc')), { records: [], lengthBytes: 0 })
})

t.test('partial records are joined into one line with one timestamp', async (t) => {
  t.equal(formatRecord(record('hello world'), shown), 'hello world\n')
  t.equal(formatRecord(record('hel', 'P'), shown), 'hel')
  t.equal(formatRecord(record(''), shown), '\n')
  t.equal(formatRecord(record('x'), { ...shown, hasTimestamps: true }), '2026-01-01T00:00:00.000000000Z x\n')
  t.equal(formatRecord(record('x'), { ...shown, hasTimestamps: true, isStart: false }), 'x\n')
})

t.test('records before sinceTime are omitted', async (t) => {
  const sinceMs = Date.parse('2026-01-01T00:00:03Z')
  t.equal(formatRecord(record('x', 'F', 2), { ...shown, sinceMs }), undefined)
  t.equal(formatRecord(record('x', 'F', 3), { ...shown, sinceMs }), 'x\n')
})

t.test('the tail begins at the right line', async (t) => {
  const all = bytes('1\n2\n3\n4\n')
  const read = (position: number, length: number) => all.slice(position, position + length)
  t.equal(tailPosition(read, 2), 4)
  t.equal(tailPosition(read, 0), 8)
  t.equal(tailPosition(read, 4), 0)
  t.equal(tailPosition(read, 99), 0)
})

/** A simulated container that prints `one` and exits after 5 s. */
async function loggingContainer(t: SimWorld) {
  const { platform } = t.startProcess({ name: 'n1', machine: t.machine('n1') })
  const runtime = new FakeRuntime({ clock: platform.clock, createMs: 0, terminateMs: 0 })
  const owner = {
    podUid: 'u',
    podNamespace: 'd',
    podName: 'p',
    containerName: 'c',
    kind: 'main',
    attempt: 0,
    sandboxId: 's',
    specHash: '',
    image: '',
    imageId: '',
  } as const
  const creating = runtime.create({
    id: 'c',
    owner,
    layers: [],
    arguments: ['sh', '-c', 'echo one; sleep 5'],
    environment: [],
    workingDirectory: '/',
    user: '',
    supplementalGroups: [],
    hostname: 'p',
    namespaces: { usesHostIpc: false, usesHostPid: false, runtimeHandler: '' },
    sharesPidsWith: undefined,
    hasStrictGroups: false,
    mounts: [],
    devices: [],
    cdiDevices: [],
    annotations: {},
    hugePageLimits: [],
    isStdinOnce: false,
    imageVolumes: [],
    resources: { cpuShares: 2, cpuPeriodUs: 1, oomScoreAdj: 0 },
    security,
    cgroupParent: '',
    hasStdin: false,
    hasTty: false,
    terminationMessagePath: '',
    fallsBackToLogs: false,
  })
  await t.run(10)
  await creating
  await runtime.start('c')
  return runtime
}

const plain: LogOptions = {
  isFollowed: false,
  hasTimestamps: false,
  tailLines: undefined,
  limitBytes: undefined,
  sinceMs: undefined,
}

async function all(source: LogSource): Promise<string> {
  let text = ''
  for (let chunk = await source.read(); chunk !== undefined; chunk = await source.read())
    text += new TextDecoder().decode(chunk)
  return text
}

t.test('without follow the stream stops at the end of the file, or at limitBytes', async (t) => {
  const runtime = await loggingContainer(new SimWorld(1n))
  t.match(await all(new LogSource(runtime, 'c', plain)), /\none\n$/)
  t.equal(await all(new LogSource(runtime, 'c', { ...plain, tailLines: 1 })), 'one\n')
  t.equal(await all(new LogSource(runtime, 'c', { ...plain, tailLines: 1, limitBytes: 2 })), 'on')
})

t.test('with follow the stream ends when the container exits', async (t) => {
  const world = new SimWorld(1n)
  const runtime = await loggingContainer(world)
  let text: string | undefined
  const reading = all(new LogSource(runtime, 'c', { ...plain, isFollowed: true, tailLines: 1 })).then(
    (found) => {
      text = found
    },
  )
  await world.run(4000)
  t.equal(text, undefined)
  await world.run(2000)
  await reading
  t.equal(text, 'one\n')
})
