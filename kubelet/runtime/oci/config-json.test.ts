import t from 'tap'
import type { ContainerSpec } from '../oci-runtime.ts'
import { security } from '../security.fixture.ts'
import { type BundleFacts, configJson } from './config-json.ts'

function specOf(more: Partial<ContainerSpec> = {}): ContainerSpec {
  return {
    id: 'id',
    owner: {
      podUid: 'u',
      podNamespace: 'default',
      podName: 'web',
      containerName: 'c',
      kind: 'main',
      attempt: 0,
      sandboxId: 's',
      specHash: '',
      image: '',
      imageId: '',
    },
    layers: [],
    arguments: ['run'],
    environment: [{ name: 'A', value: 'b' }],
    workingDirectory: '',
    user: '',
    supplementalGroups: [],
    hostname: 'web',
    namespaces: {
      networkPath: '/net',
      ipcPath: '/ipc',
      usesHostIpc: false,
      usesHostPid: false,
      runtimeHandler: '',
    },
    sharesPidsWith: undefined,
    hasStrictGroups: false,
    mounts: [],
    devices: [],
    cdiDevices: [],
    annotations: {},
    hugePageLimits: [],
    isStdinOnce: false,
    imageVolumes: [],
    resources: { cpuShares: 256, cpuPeriodUs: 100_000, oomScoreAdj: 7 },
    security,
    cgroupParent: 'kubepods/podu',
    hasStdin: false,
    hasTty: false,
    terminationMessagePath: '/dev/termination-log',
    fallsBackToLogs: false,
    ...more,
  }
}

const facts: BundleFacts = {
  rootfs: '/root',
  missingControllers: [],
  cgroupsPath: '/skedia/n1/kubepods/podu/id',
  cgroupVersion: 1,
  user: { uid: 0, gid: 0, additionalGids: [] },
  terminationFile: '/t',
  hasSharedMemoryMount: false,
  capabilities: ['CAP_CHOWN'],
  devices: [],
  oomScoreAdj: 7,
  seccomp: undefined,
}

interface Config {
  readonly process: {
    args: string[]
    env: string[]
    cwd: string
    noNewPrivileges: boolean
    oomScoreAdj: number
    capabilities: Record<string, string[]>
  }
  readonly mounts: { destination: string; source: string; options: string[] }[]
  readonly linux: {
    namespaces: { type: string; path?: string }[]
    resources: Record<string, unknown>
    maskedPaths?: string[]
    cgroupsPath: string
    seccomp?: object
  }
  readonly root: { readonly: boolean }
}

function config(more: Partial<ContainerSpec> = {}, own: Partial<BundleFacts> = {}): Config {
  return JSON.parse(JSON.stringify(configJson(specOf(more), { ...facts, ...own }))) as Config // unsafe: read by the tests only
}

const namespaces = (made: Config) =>
  made.linux.namespaces.map(({ type, path }) => (path === undefined ? type : `${type}=${path}`))

t.test("a container shares the pod's network and IPC namespaces, but not mount, UTS or PID", async (t) => {
  t.same(namespaces(config()), ['mount', 'uts', 'pid', 'ipc=/ipc', 'network=/net'])
})

t.test('containers that share their processes join one PID namespace', async (t) => {
  const shared = { pidPath: '/pause', usesHostIpc: false, usesHostPid: false, runtimeHandler: '' }
  t.same(namespaces(config({ namespaces: shared })), ['mount', 'uts', 'pid=/pause', 'ipc'])
})

t.test('hostNetwork, hostIPC and hostPID omit their namespaces', async (t) => {
  t.same(namespaces(config({ namespaces: { usesHostIpc: true, usesHostPid: true, runtimeHandler: '' } })), [
    'mount',
    'uts',
  ])
})

t.test('with cgroup v2 a container has a cgroup namespace', async (t) => {
  t.ok(namespaces(config({}, { cgroupVersion: 2 })).includes('cgroup'))
  t.notOk(namespaces(config()).includes('cgroup'))
})

t.test('limits are applied, and swap is disabled', async (t) => {
  const resources = {
    cpuShares: 256,
    cpuPeriodUs: 100_000,
    cpuQuotaUs: 50_000,
    memoryLimitBytes: 1024,
    pidsLimit: 9,
    oomScoreAdj: 7,
  }
  t.match(config({ resources }).linux.resources, {
    cpu: { shares: 256, quota: 50_000, period: 100_000 },
    memory: { limit: 1024, swap: 1024 },
    pids: { limit: 9 },
    devices: [{ allow: false, access: 'rwm' }],
  })
  t.same(Object.keys(config().linux.resources).sort(), ['cpu', 'devices'])
})

t.test('every user is permitted the capabilities, so that no_new_privs keeps those of a file', async (t) => {
  for (const uid of [0, 5]) {
    const { capabilities } = config({}, { user: { uid, gid: 5, additionalGids: [] } }).process
    t.same(Object.keys(capabilities), ['bounding', 'effective', 'permitted'])
  }
})

t.test('privileged: nothing masked, all devices, /sys writable', async (t) => {
  const made = config({ security: { ...security, isPrivileged: true } })
  t.equal(made.linux.maskedPaths, undefined)
  t.match(made.linux.resources, { devices: [{ allow: true }] })
  t.ok(made.mounts.find(({ destination }) => destination === '/sys')?.options.includes('rw'))
})

t.test('readOnlyRootFilesystem, allowPrivilegeEscalation and seccomp are applied', async (t) => {
  const made = config({
    security: {
      ...security,
      hasReadOnlyRoot: true,
      allowsPrivilegeEscalation: false,
    },
  })
  t.equal(made.root.readonly, true)
  t.equal(made.process.noNewPrivileges, true)
  t.equal(config().linux.seccomp, undefined)
  const seccomp = { defaultAction: 'SCMP_ACT_ALLOW' }
  t.same(config({}, { seccomp }).linux.seccomp, seccomp)
})

t.test(
  'mounts are ordered parent first, override the defaults, and include the termination log',
  async (t) => {
    const mounts = ['/data/inner', '/data', '/sys/fs/cgroup'].map((destination) => ({
      type: 'bind' as const,
      source: `/host${destination}`,
      destination,
      isReadOnly: true,
    }))
    const made = config({ mounts }).mounts
    const at = (destination: string) => made.findIndex((mount) => mount.destination === destination)
    t.ok(at('/data') < at('/data/inner'))
    t.equal(made.filter(({ destination }) => destination === '/sys/fs/cgroup').length, 1)
    t.same(made[at('/data')]?.options, ['rbind', 'rprivate', 'ro'])
    t.match(made[at('/dev/termination-log')], { source: '/t' })
  },
)

t.test('environment, working directory and oom_score_adj are applied', async (t) => {
  t.match(config().process, { args: ['run'], env: ['A=b'], cwd: '/', oomScoreAdj: 7 })
})

t.test('with cgroup v2 an OOM kill takes down the whole container', async (t) => {
  t.same(config({}, { cgroupVersion: 2 }).linux.resources['unified'], { 'memory.oom.group': '1' })
})
