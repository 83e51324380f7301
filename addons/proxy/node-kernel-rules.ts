/** `KernelRules` on a real machine: nft, iptables-restore, conntrack, in this process's network namespace. */
import type { Files } from '../../lib/platform/files.ts'
import { ProcessError, type Processes } from '../../lib/platform/processes.ts'
import { ipvsDevice } from './ipvs.ts'
import type { FlowFilter, KernelRules, UdpFlow } from './kernel-rules.ts'
import { halvesOf } from './nft-script.ts'

const timeoutMs = 30_000
const deletionAttemptsMax = 30
const bridgeSysctls = {
  IPv4: '/proc/sys/net/bridge/bridge-nf-call-iptables',
  IPv6: '/proc/sys/net/bridge/bridge-nf-call-ip6tables',
} as const
const forwardSysctls = {
  IPv4: '/proc/sys/net/ipv4/ip_forward',
  IPv6: '/proc/sys/net/ipv6/conf/all/forwarding',
} as const
/** Masquerading IPVS flows needs conntrack. Flows and affinity must expire when their endpoint is removed. */
const ipvsSysctls = ['conntrack', 'expire_nodest_conn', 'expire_quiescent_template'].map(
  (name) => `/proc/sys/net/ipv4/vs/${name}`,
)

/** Minimum conntrack timeouts. By default, a half-closed connection loses its translation after a minute. */
const tcpTimeoutSeconds = { close_wait: 3600, established: 86_400 }

/** Prints each pair of destinations once, because a busy node has too many flows to read them all. */
const flowsScript = String.raw`
  open(my $flows, '-|', qw(conntrack -L -p udp -f), $ARGV[0]) or die "cannot run conntrack: $!\n";
  while (<$flows>) {
    my @ends = / dst=(\S+) .*? dport=(\d+) .*?src=(\S+) .*? sport=(\d+)/ or die "cannot parse $_";
    print join("\t", @ends), "\n" unless $seen{"@ends"}++;
  }
  close($flows) or die "conntrack failed\n"`

interface KernelOptions {
  /** A path such as /run/netns/x. The default is this process's network namespace. */
  readonly namespace?: string
  /** Reads the sysctls of this process's namespace, which saves a child process for each check. */
  readonly files?: Files
}

export function createKernelRules(processes: Processes, options: KernelOptions = {}): KernelRules {
  const run = runnerIn(processes, options.namespace)
  const turnOn = async (path: string): Promise<boolean> => {
    if (options.files?.exists(path) === false) return false
    if (options.files?.readText(path).trim() === '1') return true
    const script = `[ "$(cat ${path} 2>/dev/null)" = 1 ] || { echo 1 > ${path}; } 2>/dev/null`
    const { code } = await run('sh', ['-c', script], undefined, true)
    return code === 0
  }
  const nft = async (script: string): Promise<void> => {
    try {
      await run('nft', ['-f', '-'], script)
    } catch (error) {
      // In a user namespace nft cannot enlarge its netlink buffer, which holds several hundred rules.
      const isTooLarge = error instanceof ProcessError && error.message.includes('Message too long')
      const halves = isTooLarge && halvesOf(script)
      if (!halves) throw error
      for (const half of halves) await nft(half)
    }
  }
  return {
    nft,
    listTable: async (table) => (await run('nft', [`list table ${table}`])).stdout,
    listFlows: async (family) =>
      parseFlows((await run('perl', ['-e', flowsScript, family.toLowerCase()])).stdout),
    async iptablesRestore(input) {
      await run('iptables-restore', ['--noflush', '-w', '5'], input)
    },
    async iptablesSave() {
      const nat = await run('iptables-save', ['-t', 'nat'])
      const filter = await run('iptables-save', ['-t', 'filter'])
      return `\n${nat.stdout}\n${filter.stdout}`
    },
    async listIpvs() {
      const addresses = await run('ip', ['-4', 'address', 'show', 'dev', ipvsDevice], undefined, true)
      return addresses.stdout + (await run('ipvsadm', ['--save', '-n'])).stdout
    },
    async ipvs({ ip, ipvsadm }) {
      if (ip.length > 0) await run('ip', ['-force', '-batch', '-'], `${ip.join('\n')}\n`, true)
      await run('ipvsadm', ['--restore'], `${ipvsadm.join('\n')}\n`)
      // These sysctls exist only after ipvsadm has loaded the module.
      for (const path of ipvsSysctls)
        if (!(await turnOn(path))) throw new Error(`IPVS needs ${path} to be 1, and it cannot be set`)
    },
    async deleteFlow(flow, family = 'IPv4') {
      // conntrack gives up if an entry expires just before it is deleted, and then leaves all later entries
      // in place. It also exits with 1 when there was nothing to delete, so only its summary line shows that
      // it has finished.
      const args = [...conntrackArgs(flow), '-f', family.toLowerCase()]
      for (let attempt = 1; ; attempt += 1) {
        const { stderr } = await run('conntrack', args, undefined, true)
        if (stderr.includes('flow entries have been deleted')) return
        if (attempt === deletionAttemptsMax) throw new Error(`conntrack did not finish: ${stderr.trim()}`)
      }
    },
    async extendTimeouts() {
      for (const [state, seconds] of Object.entries(tcpTimeoutSeconds)) {
        const path = `/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_${state}`
        await run(
          'sh',
          ['-c', `[ "$(cat ${path})" -ge ${seconds} ] || echo ${seconds} > ${path}`],
          undefined,
          true,
        )
      }
    },
    filterBridges: (family = 'IPv4') => turnOn(bridgeSysctls[family]),
    forwardPackets: (family = 'IPv4') => turnOn(forwardSysctls[family]),
  }
}

function runnerIn(processes: Processes, namespace: string | undefined) {
  return (command: string, args: readonly string[], input?: string, allowFailure?: boolean) =>
    processes.run({
      ...(namespace
        ? { command: 'nsenter', args: [`--net=${namespace}`, command, ...args] }
        : { command, args }),
      timeoutMs,
      ...(input === undefined ? {} : { input }),
      ...(allowFailure ? { allowFailure } : {}),
    })
}

function parseFlows(text: string): readonly UdpFlow[] {
  return Array.from(
    text.matchAll(/^(\S+)\t(\d+)\t(\S+)\t(\d+)$/gm),
    ([, ip = '', port, to = '', toPort]) => ({
      original: { ip, port: Number(port) },
      actual: { ip: to, port: Number(toPort) },
    }),
  )
}

function conntrackArgs({ original, actual }: FlowFilter): readonly string[] {
  return [
    ...['-D', '-p', 'udp', '--reply-src', actual.ip, '--reply-port-src', `${actual.port}`],
    ...(original ? ['--orig-dst', original.ip, '--orig-port-dst', `${original.port}`] : ['--dst-nat']),
  ]
}
