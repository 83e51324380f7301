import t from 'tap'
import type { Container, PodSpec } from '../../lib/api/types.ts'
import { containerSpecOf, oomScoreAdjOf } from './container-spec.ts'
import type { Image } from '../images/image-service.ts'
import type { ContainerSpec } from '../runtime/oci-runtime.ts'
import { testContainer, podWithSpec, sandboxOf } from '../testing/pod-fixtures.ts'

const image: Image = {
  id: 'sha256:abc',
  names: [],
  digests: [],
  sizeBytes: 1,
  layers: ['/layers/a'],
  config: {
    entrypoint: ['/entry'],
    command: ['serve'],
    environment: ['COLOUR=red', 'PATH=/bin'],
    user: '7',
    workingDirectory: '/work',
    stopSignal: undefined,
    volumes: ['/data', '/cache'],
  },
}

function specOf(
  more: Partial<Container> = {},
  spec: Partial<PodSpec> = {},
  own: Image = image,
  mounts: ContainerSpec['mounts'] = [],
): ContainerSpec {
  const container = testContainer('c', more)
  return containerSpecOf({
    id: 'id',
    pod: podWithSpec({ ...spec, containers: [container] }),
    container,
    kind: 'main',
    attempt: 0,
    sandbox: sandboxOf(),
    sharesPidsWith: undefined,
    blockDevices: [],
    grants: [],
    hugePages: [],
    image: own,
    environment: [{ name: 'WHO', value: 'me' }],
    mounts,
    hostname: 'web',
    nodeMemoryBytes: 1000,
  })
}

t.test("command and args replace the image's, and a command drops its args too", async (t) => {
  t.same(specOf().arguments, ['/entry', 'serve'])
  t.same(specOf({ args: ['x'] }).arguments, ['/entry', 'x'])
  t.same(specOf({ command: ['run', '$(WHO)'] }).arguments, ['run', 'me'])
  t.same(specOf({ command: ['run'], args: ['x'] }).arguments, ['run', 'x'])
})

t.test("variables are expanded in the pod's command, not in the image's", async (t) => {
  const shell = {
    ...image,
    config: { ...image.config, entrypoint: ['sh', '-c', 'echo $$ $(WHO)'], command: [] },
  }
  t.same(specOf({}, {}, shell).arguments, ['sh', '-c', 'echo $$ $(WHO)'])
  t.same(specOf({ args: ['$$'] }, {}, shell).arguments, ['sh', '-c', 'echo $$ $(WHO)', '$'])
})

t.test('runAsNonRoot rejects root and non-numeric users', async (t) => {
  const securityContext = { runAsNonRoot: true }
  const as = (user: string) => () =>
    specOf({ securityContext }, {}, { ...image, config: { ...image.config, user } })
  t.equal(as('7:7')().user, '7')
  t.throws(as(''), /image will run as root/)
  t.throws(as('0:5'), /image will run as root/)
  t.throws(as('app'), /non-numeric user \(app\)/)
  t.throws(() => specOf({ securityContext: { ...securityContext, runAsUser: 0 } }), /breaks non-root policy/)
})

t.test('an image without a command needs one from the pod', async (t) => {
  const bare = { ...image, config: { ...image.config, entrypoint: [], command: [] } }
  t.throws(() => specOf({}, {}, bare), /no command specified/)
})

t.test('imageID is the repo digest of a pulled image', async (t) => {
  const digests = ['example.com/other@sha256:1', 'example.com/app@sha256:2']
  const pulled = (name: string) => specOf({ image: name }, {}, { ...image, digests }).owner.imageRef
  t.equal(pulled('example.com/app:1'), 'example.com/app@sha256:2')
  t.equal(specOf().owner.imageRef, image.id, 'a loaded image has only its config digest')
})

t.test("the pod's environment overrides the image's", async (t) => {
  const values = Object.fromEntries(specOf().environment.map(({ name, value }) => [name, value]))
  t.same(values, { PATH: '/bin', HOSTNAME: 'web', COLOUR: 'red', WHO: 'me' })
})

t.test('requests and limits become shares and quota', async (t) => {
  const { resources } = specOf({
    resources: { requests: { cpu: '250m', memory: '64Mi' }, limits: { cpu: '0.5', memory: '128Mi' } },
  })
  t.match(resources, {
    cpuShares: 256,
    cpuQuotaUs: 50_000,
    cpuPeriodUs: 100_000,
    memoryLimitBytes: 128 * 1024 * 1024,
  })
  t.match(specOf().resources, { cpuShares: 2 })
  t.equal(specOf().resources.memoryLimitBytes, undefined)
})

t.test('oom_score_adj follows the QoS class', async (t) => {
  const limited = {
    resources: { limits: { cpu: '1', memory: '100' }, requests: { cpu: '1', memory: '100' } },
  }
  t.equal(oomScoreAdjOf(podWithSpec({ containers: [testContainer('c', limited)] }), 100, 1000), -997)
  t.equal(oomScoreAdjOf(podWithSpec(), 0, 1000), 1000)
  const burstable = podWithSpec({
    containers: [testContainer('c', { resources: { requests: { memory: '1' } } })],
  })
  t.equal(oomScoreAdjOf(burstable, 400, 1000), 600)
  t.equal(oomScoreAdjOf(burstable, 1000, 1000), 2)
  t.equal(oomScoreAdjOf(burstable, 0, 1000), 999)
})

t.test('the cgroup path matches the upstream layout', async (t) => {
  t.equal(specOf().cgroupParent, 'kubepods/besteffort/poduid-web')
  t.equal(specOf({ resources: { requests: { cpu: '1m' } } }).cgroupParent, 'kubepods/burstable/poduid-web')
})

t.test("the container's security context overrides the pod's", async (t) => {
  const spec = specOf(
    { securityContext: { runAsUser: 5 } },
    { securityContext: { runAsUser: 9, runAsGroup: 8, fsGroup: 3, runAsNonRoot: true } },
  )
  t.match(spec, { user: '5', group: 8, supplementalGroups: [3] })
  t.equal(specOf().user, '7')
})

t.test("an image's volume never covers the pod's, however its path is written", async (t) => {
  const volumes = ['/data/', '//data', '/data/.', '/x/../data', '/cache/', '/cache']
  const claim = { type: 'bind', source: '/claim', destination: '/data', isReadOnly: false } as const
  t.same(specOf({}, {}, { ...image, config: { ...image.config, volumes } }, [claim]).imageVolumes, ['/cache'])
})
