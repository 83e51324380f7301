/**
 * Machines for tests: network namespaces on a bridge, each with its own supervisor and state directory. The
 * bridge is in a namespace too, and the test reaches it through one veth pair.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { pods } from '../../lib/api/core/pod.ts'
import { services } from '../../lib/api/core/service.ts'
import { clusterPaths, type MachineRole } from '../../cluster/definition/cluster-file.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import { type CliResult, E2eCluster } from './cluster.ts'
import { E2eUser } from './user.ts'

/**
 * Test files that run side by side have separate networks, but share `/run/netns` and the state directory.
 * A file's names are the same in each run, so that it finds the leftovers of an aborted one.
 */
const prefix = `ske${createHash('sha256').update(String(process.argv[1])).digest('hex').slice(0, 6)}`
/** The test's end of the veth pair. */
const uplink = 'ske2e'
/** From the benchmarking range of RFC 2544. */
const subnet = '198.18.77'

function ip(lines: readonly string[], namespace?: string): void {
  execFileSync('ip', [...(namespace ? ['-n', namespace] : []), '-batch', '-'], {
    input: `${lines.join('\n')}\n`,
  })
}

export class E2eMachine extends E2eCluster {
  address: string
  readonly namespace: string
  readonly user: E2eUser = new E2eUser(this)

  constructor(number: number) {
    super(`${prefix}-${number}`, 6443)
    this.address = `${subnet}.${number}`
    this.namespace = `${prefix}${number}`
  }

  override get endpoint(): string {
    return `https://${this.address}:6443`
  }

  override run(command: string, args: readonly string[]): Promise<CliResult> {
    const enter = [`--net=/run/netns/${this.namespace}`, 'env', `XDG_STATE_HOME=${this.dir}-state`]
    return super.run('nsenter', [...enter, command, ...args])
  }

  override skedia(command: string, ...args: readonly string[]): Promise<CliResult> {
    return super.skedia(command, ...args, '--dir', this.dir)
  }

  /** The arguments of `skedia join` for joining through this machine. */
  async joinArguments(role: MachineRole, ...flags: readonly string[]): Promise<readonly string[]> {
    return (await this.mustSkedia('token', '--role', role, ...flags)).trim().split(' ').slice(2)
  }

  async join(through: E2eMachine, role: MachineRole): Promise<void> {
    await this.mustSkedia('join', ...(await through.joinArguments(role)), '--detach')
  }

  /**
   * Returns the election trace that this machine's dashboard plays. The records of other hosts are fetched
   * only while a viewer is connected, so this runs `skedia top` first.
   */
  async elections(): Promise<Trace> {
    await this.mustSkedia('top', '--once')
    const { port, token } = JSON.parse(readFileSync(clusterPaths(this.dir).control, 'utf8'))
    const request = `fetch('http://127.0.0.1:${port}/trace', { headers: { authorization: 'Bearer ${token}' } })`
    const script = `${request}.then((response) => response.text()).then(console.log)`
    return JSON.parse((await this.run(process.execPath, ['--eval', script])).stdout)
  }

  /** As after a new DHCP lease. */
  changeAddress(): void {
    const next = `${subnet}.${Number(this.address.split('.')[3]) + 10}`
    ip([`addr del ${this.address}/24 dev eth0`, `addr add ${next}/24 dev eth0`], this.namespace)
    this.address = next
    this.user.close()
  }

  /** While it is disconnected, packets vanish without an error. */
  setConnected(isConnected: boolean): void {
    ip([`link set ${this.namespace} ${isConnected ? 'master lan' : 'nomaster'}`], prefix)
  }

  /** Disconnects the machine before killing its processes, so that its peers see no connection close. */
  powerOff(): void {
    this.setConnected(false)
    this.killEverything()
  }
}

export class E2eLan {
  /** The test's own address. */
  readonly address: string = `${subnet}.254`
  readonly #machines: E2eMachine[] = []
  readonly #filters: ChildProcess[] = []

  async addMachine(): Promise<E2eMachine> {
    if (this.#machines.length === 0) this.#createBridge()
    const machine = new E2eMachine(this.#machines.length + 1)
    const { namespace, address } = machine
    this.#machines.push(machine)
    await this.#remove(machine)
    ip([
      `netns add ${namespace}`,
      `link add ${namespace} netns ${prefix} type veth peer name eth0 netns ${namespace}`,
    ])
    ip([`link set ${namespace} master lan up`], prefix)
    ip(['link set lo up', `addr add ${address}/24 dev eth0`, 'link set eth0 up'], namespace)
    await machine.purge()
    return machine
  }

  /**
   * Delays and drops the packets on one machine's link, in both directions. It uses VDE's wirefilter between
   * two tap devices, because not every kernel has netem.
   */
  async impair(
    machine: E2eMachine,
    link: { readonly delayMs: number; readonly lossPercent: number },
  ): Promise<void> {
    const { namespace } = machine
    const near = `${namespace}a`
    const far = `${namespace}b`
    const bridge = `${namespace}br`
    const socket = `${machine.dir}-state/vde`
    mkdirSync(dirname(socket), { recursive: true })
    ip(
      [near, far].flatMap((tap) => [`tuntap add ${tap} mode tap`, `link set ${tap} up`]),
      prefix,
    )
    // Both programs exit when their input closes.
    const start = (...command: string[]) =>
      this.#filters.push(
        spawn('nsenter', [`--net=/run/netns/${prefix}`, ...command], {
          stdio: ['pipe', 'ignore', 'ignore'],
        }),
      )
    const hasCarrier = async (tap: string) =>
      String(execFileSync('ip', ['-n', prefix, 'link', 'show', tap])).includes('LOWER_UP')
    start('vde_switch', '--hub', '--tap', near, '--sock', socket)
    await machine.waitFor('the switch', 30_000, async () => existsSync(`${socket}/ctl`) && hasCarrier(near))
    start('wirefilter', '-v', `${socket}:tap://${far}`, '-d', `${link.delayMs}`, '-l', `${link.lossPercent}`)
    await machine.waitFor('the filter', 30_000, () => hasCarrier(far))
    const bridged = [near, namespace].map((port) => `link set ${port} master ${bridge}`)
    ip([`link add ${bridge} up type bridge`, `link set ${far} master lan`, ...bridged], prefix)
  }

  async close(): Promise<void> {
    await Promise.all(this.#machines.splice(0).map((machine) => this.#remove(machine)))
    for (const filter of this.#filters.splice(0)) filter.kill()
    this.#removeBridge()
  }

  async #remove(machine: E2eMachine): Promise<void> {
    machine.user.close()
    if (!existsSync(`/run/netns/${machine.namespace}`)) return
    await machine.purge()
    rmSync(`${machine.dir}-state`, { recursive: true, force: true })
    ip([`netns del ${machine.namespace}`])
  }

  #createBridge(): void {
    this.#removeBridge()
    ip([
      `netns add ${prefix}`,
      `link add ${uplink} up type veth peer name test netns ${prefix}`,
      `addr add ${this.address}/24 dev ${uplink}`,
    ])
    ip(['link add lan up type bridge', 'link set test master lan up'], prefix)
  }

  #removeBridge(): void {
    spawnSync('ip', ['link', 'del', uplink])
    spawnSync('ip', ['netns', 'del', prefix])
  }
}

/** Runs the sample web server on one node behind a Service, and returns the Service's URL. */
export async function serveFrom({ user }: E2eMachine, nodeName: string): Promise<string> {
  await user.client.resource(pods, 'default').create({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'web', labels: { app: 'web' } },
    spec: {
      nodeName,
      terminationGracePeriodSeconds: 1,
      containers: [{ name: 'web', image: 'skedia.local/web:1' }],
    },
  })
  const { spec } = await user.client.resource(services, 'default').create({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web' },
    spec: { selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }] },
  })
  return `http://${spec.clusterIP}/`
}
