/**
 * A node built from network namespaces, for kernel tests:
 *
 *     client ──10.213.2.0/24── node ──bridge 10.213.1.0/24── pod 1, pod 2, pod 3
 *
 * Each pod serves its name over HTTP. Needs root. `close` removes everything.
 */
import type { ChildProcess, Processes } from '../../../lib/platform/processes.ts'

export const nodeIp = '10.213.2.1'
export const clientIp = '10.213.2.2'
export const podCidr = '10.213.1.0/24'

const timeoutMs = 20_000

export class TestNode {
  readonly #processes: Processes
  readonly #prefix: string
  readonly #names: string[] = []
  readonly #servers: ChildProcess[] = []

  constructor(processes: Processes) {
    this.#processes = processes
    this.#prefix = `skp-test-${processes.pid}`
  }

  get nodeNamespace(): string {
    return `/run/netns/${this.#prefix}-node`
  }

  podIp(index: number): string {
    return `10.213.1.${10 + index}`
  }

  podIpv6(index: number): string {
    return `fd00:213::${10 + index}`
  }

  async open(pods: number): Promise<void> {
    await this.#addNamespace('node')
    await this.#addNamespace('client')
    await this.sh(
      'node',
      'ip link add br0 type bridge && ip addr add 10.213.1.1/24 dev br0 && ip addr add fd00:213::1/64 dev br0 nodad && ip link set br0 up',
    )
    await this.sh('node', 'echo 1 > /proc/sys/net/ipv4/ip_forward')
    await this.#link('client', 'eth1', '')
    // Use another interface for the default route. Otherwise ICMP redirects exhaust the rate limit for
    // rejections.
    await this.sh(
      'node',
      'ip link add up0 type veth peer name up1 && ip link set up0 up && ip link set up1 up && ip route add default dev up0 && ip -6 route add default dev up0',
    )
    await this.sh('node', `ip addr add ${nodeIp}/24 dev eth1`)
    await this.sh('client', `ip addr add ${clientIp}/24 dev eth0 && ip route add default via ${nodeIp}`)
    for (let index = 1; index <= pods; index += 1) {
      await this.#addNamespace(`pod${index}`)
      await this.#link(`pod${index}`, `veth${index}`, `&& ip link set veth${index} master br0`)
      await this.sh('node', `bridge link set dev veth${index} hairpin on`)
      await this.sh(
        `pod${index}`,
        `ip addr add ${this.podIp(index)}/24 dev eth0 && ip route add default via 10.213.1.1 && ip addr add ${this.podIpv6(index)}/64 dev eth0 nodad && ip -6 route add default via fd00:213::1`,
      )
      await this.#serve(`pod${index}`)
    }
  }

  /** Runs a shell command in a namespace and returns its output. @throws ProcessError */
  async sh(name: string, command: string): Promise<string> {
    const namespace = `/run/netns/${this.#prefix}-${name}`
    const args = [`--net=${namespace}`, 'sh', '-c', command]
    return (await this.#processes.run({ command: 'nsenter', args, timeoutMs })).stdout
  }

  /** Returns the name of the pod that responds at `address` (ip:port), or '' on timeout. */
  async responderAt(from: string, address: string, seconds = 2): Promise<string> {
    return (await this.sh(from, `${request(address, seconds)} 2>/dev/null | tail -n 1`)).trim()
  }

  /** Counts responses by pod name, and failures by the error of `nc`. */
  async countResponses(from: string, address: string, times: number): Promise<ReadonlyMap<string, number>> {
    const loop = `for i in $(seq ${times}); do a=$(${request(address)} 2>&1 | tail -n 1); echo \${a:-an empty answer}; done`
    const counts = new Map<string, number>()
    for (const name of (await this.sh(from, loop)).trim().split('\n'))
      counts.set(name, (counts.get(name) ?? 0) + 1)
    return counts
  }

  /**
   * Returns the error of a failed connection. It waits for the SYN retransmission after one second, because
   * over a veth the first rejection arrives before the socket can receive it.
   */
  async connectError(from: string, address: string): Promise<string> {
    return this.sh(from, `${request(address, 3)} 2>&1 >/dev/null || true`)
  }

  async close(): Promise<void> {
    for (const server of this.#servers) {
      server.kill('SIGKILL')
      await server.exited
    }
    for (const name of this.#names) {
      await this.#processes.run({
        command: 'ip',
        args: ['netns', 'del', name],
        timeoutMs,
        allowFailure: true,
      })
    }
    await this.#processes.run({ command: 'rm', args: ['-rf', `/tmp/${this.#prefix}`], timeoutMs })
  }

  async #addNamespace(name: string): Promise<void> {
    const full = `${this.#prefix}-${name}`
    await this.#processes.run({ command: 'ip', args: ['netns', 'add', full], timeoutMs })
    this.#names.push(full)
    await this.sh(name, 'ip link set lo up')
  }

  /** Creates a veth pair between `eth0` of a namespace and `peer` in the node. */
  async #link(name: string, peer: string, then: string): Promise<void> {
    const target = `${this.#prefix}-${name}`
    await this.sh(
      'node',
      `ip link add ${peer} type veth peer name eth0 netns ${target} && ip link set ${peer} up ${then}`,
    )
    await this.sh(name, 'ip link set eth0 up')
  }

  async #serve(name: string): Promise<void> {
    const directory = `/tmp/${this.#prefix}/${name}`
    await this.sh(name, `mkdir -p ${directory} && echo ${name} > ${directory}/name`)
    const args = [
      `--net=/run/netns/${this.#prefix}-${name}`,
      'busybox',
      'httpd',
      '-f',
      '-p',
      '8080',
      '-h',
      directory,
    ]
    this.#servers.push(await this.#processes.spawn({ command: 'nsenter', args }))
  }
}

/** A shell command that requests `/name`. Uses nc, because Debian's static busybox wget can crash in NSS. */
function request(address: string, seconds = 2): string {
  const [, ip = address, port = '80'] = /^\[?([^\]]+?)\]?(?::(\d+))?$/.exec(address) ?? []
  return `printf 'GET /name HTTP/1.0\\r\\n\\r\\n' | busybox nc -w ${seconds} ${ip} ${port}`
}
