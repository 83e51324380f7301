/**
 * `skedia up`: starts a cluster and supervises it until Ctrl-C. With `--detach`, the supervisor runs in the
 * background and the command returns when the cluster is Ready.
 *
 * Ctrl-C, SIGTERM and `skedia down` stop the processes and then the pods, and keep all state for the next
 * `up`. A second Ctrl-C kills the processes immediately.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Backup } from '../../cluster/state/backup/backup-file.ts'
import { parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { clusterPaths, type EtcdEngine } from '../../cluster/definition/cluster-file.ts'
import { apiserversMax, fakeNodesMax, nodesMax } from '../../cluster/definition/cluster-plan.ts'
import {
  absolute,
  defaultName,
  dirForUp,
  requireAccess,
  requireMountedDisk,
} from '../../cluster/state/directory/location.ts'
import { addNodeSettingsFlags, type NodeSettings } from '../../kubelet/startup/node-settings.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import type { StoreServers } from '../../apiserver/startup/store-connection.ts'
import { requireMachineLayout } from '../../cluster/options/shape.ts'
import type { UpOptions } from '../../cluster/options/up-options.ts'
import { type Address, formatAddress } from '../../lib/platform/network.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { requireLevel } from '../../lib/platform/node/level-package.ts'
import { keepOwnedDirectory } from '../../lib/platform/node/owned-directories.ts'
import { createTokenKey } from '../../lib/platform/node/token-key.ts'
import { withInputFile } from '../../lib/platform/node/piped-input.ts'
import { addHostAliasFlag, parseUpstreamsOfNodes } from '../../addons/dns/startup/flags.ts'
import { addVersionFlags, type Switches } from '../../lib/component/feature-flags.ts'
import { describeStore, parseServers } from '../../apiserver/startup/store-servers.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { outputForm } from '../output/steps.ts'
import type { Subcommand } from '../subcommand.ts'
import { detach } from './up-detach.ts'

interface UpFlags
  extends NodeSettings,
    Pick<UpOptions, 'kubernetesVersion' | 'machines' | 'minimal' | 'heartbeatInterval' | 'electionTimeout'> {
  readonly config?: string
  readonly name?: string
  readonly dir?: string
  readonly members?: number
  readonly apiservers?: number
  readonly nodes?: number
  readonly fakeNodes?: number
  readonly basePort?: number
  readonly etcdServers?: StoreServers
  readonly etcdCafile?: string
  readonly etcdCertfile?: string
  readonly etcdKeyfile?: string
  readonly dnsUpstream?: readonly Address[]
  readonly featureGates?: Switches
  readonly schedulerConfig?: string
  readonly ipFamily?: 'ipv4' | 'dual'
  readonly runtime?: string
  readonly timeout?: number
  readonly stepTimeout?: number
  readonly mergeKubeconfig?: boolean
  readonly ephemeral?: boolean
  readonly detach?: boolean
  readonly restore?: string
  readonly advertiseAddress?: string
  readonly takeOver?: boolean
  readonly background?: boolean
  readonly watchdog?: boolean
  readonly json?: boolean
  readonly plain?: boolean
  readonly color?: boolean
  readonly quiet?: boolean
}

export const defaultTimeoutSeconds = 60

export const up: Subcommand = {
  define: (command: Command, choose) => {
    command
      .option('--config <file>', 'a YAML file with these options and more, or -; flags override it')
      .option('--name <name>', `the cluster's name (default: ${defaultName})`)
      .option('--dir <path>', 'state directory (default: $XDG_STATE_HOME/skedia/<name>)')
    addShapeFlags(command)
      .option(
        '--base-port <port>',
        'first of 120 ports (default: the first free range from 6443)',
        integer(1, 65_415),
      )
      .addOption(
        new Option('--etcd-servers <url,…>', 'use this etcd (http:// or https://) instead of store members')
          .argParser(parseServers)
          .conflicts('members'),
      )
      .option('--etcd-cafile <file>', 'CA certificate for verifying etcd')
      .option('--etcd-certfile <file>', 'client certificate for etcd')
      .option('--etcd-keyfile <file>', 'client key')
      .addOption(
        new Option(
          '--ip-family <family>',
          'IP families of pods and Services (default: as before, or ipv4)',
        ).choices(['ipv4', 'dual']),
      )
      .option(
        '--dns-upstream <ip[:port],…>',
        "upstream DNS servers for pods (default: this machine's)",
        parseUpstreamsOfNodes,
      )
      .addOption(
        new Option(
          '--runtime <kind>',
          'container runtime; fake simulates pods (default: as before, or auto)',
        ).choices(['auto', 'runc', 'fake']),
      )
      .option('--scheduler-config <file>', "a KubeSchedulerConfiguration, or '' (default: as before)")
      .option(
        '--timeout <seconds>',
        `how long to wait for Ready, and for each request before that (default: ${defaultTimeoutSeconds}, or longer on a slow machine)`,
        integer(1, 3600),
      )
      .option('--detach', 'run in the background, and return when the cluster is Ready')
      .addOption(
        new Option(
          '--ephemeral',
          'create a temporary cluster that is deleted when it stops or standard input closes',
        ).conflicts('detach'),
      )
      .option('--merge-kubeconfig', 'add a context to your kubeconfig; down --purge removes it')
      .option('--json', 'print one JSON object per step')
      .option('--plain', 'disable colours')
      .option('--no-color', 'disable colours')
      .option('-q, --quiet', 'print only errors and the summary')
      .action(() => choose((shell) => runUp(shell, command.opts<UpFlags>())))
    addOperationsFlags(addHostAliasFlag(addNodeSettingsFlags(addVersionFlags(command))))
  },
}

function addShapeFlags(command: Command): Command {
  return command
    .option(
      '--machines <n>',
      'local machines, each with a node and one of each control-plane component: 3 or 5',
      machinesNumber,
    )
    .addOption(new Option('--default-machines <n>', 'used by npm start').argParser(machinesNumber).hideHelp())
    .addOption(new Option('--members <n>', 'store members: 1, 3 or 5 (default: 3)').argParser(membersNumber))
    .option('--minimal', 'the smallest cluster: one of each component')
    .option('--apiservers <n>', 'apiservers (default: 2)', integer(1, apiserversMax))
    .option('--nodes <n>', 'number of nodes (default: 1)', integer(0, nodesMax))
    .option('--fake-nodes <n>', 'additional nodes with simulated pods (default: 0)', integer(0, fakeNodesMax))
}

function addOperationsFlags(command: Command): void {
  addBackupFlags(command)
    .option('--advertise-address <ip>', "this machine's IPv4 address in a cluster of several machines")
    .option(
      '--publish-address <ip>',
      'where to serve NodePorts, LoadBalancer ports and hostPorts; 0.0.0.0 opens them to other machines (default: 127.0.0.1)',
      parseIpv4,
    )
    .option(
      '--tls-san <name,…>',
      "additional names or addresses for the API's certificate (repeatable)",
      collectSans,
    )
    .option(
      '--heartbeat-interval <ms>',
      "the store's heartbeat interval, as in etcd; 0 restores the default",
      integer(0, 10_000),
    )
    .option(
      '--election-timeout <ms>',
      "the store's shortest election timeout; 0 restores the default",
      integer(0, 50_000),
    )
    .option('--restore <file>', 'start from a file made by skedia backup; existing data is moved aside')
    .addOption(new Option('--no-detach', 'overrides the configuration file').hideHelp())
    .addOption(new Option('--background', 'used by --detach').hideHelp())
    .addOption(new Option('--watchdog', 'used by a detached supervisor').hideHelp())
    .addOption(new Option('--take-over', 'used by skedia upgrade').hideHelp())
    .addOption(new Option('--step-timeout <seconds>', 'used by skedia upgrade').argParser(Number).hideHelp())
}

function parseIpv4(text: string): string {
  if (parseIpAddress(text)?.family === 'IPv4') return text
  throw new InvalidArgumentError('expected an IPv4 address.')
}

function collectSans(text: string, before: readonly string[] = []): readonly string[] {
  if (text === '') return []
  const names = text.split(',')
  const isValid = (name: string) =>
    parseIpAddress(name) !== undefined || /^(\*\.)?([a-z0-9-]+\.)*[a-z][a-z0-9-]*$/i.test(name)
  if (!names.every(isValid)) throw new InvalidArgumentError('expected DNS names or IP addresses.')
  return [...before, ...names]
}

async function backupOf(shell: Shell, { restore }: UpFlags): Promise<Backup | undefined> {
  if (restore === undefined) return undefined
  const { readBackup } = await import('../../cluster/state/backup/backup-file.ts')
  const { createNodePlatform } = await import('../../lib/platform/node/platform.ts')
  return readBackup(createNodePlatform({ component: 'cli', logLevel: 'silent' }), absolute(shell, restore))
}

function membersNumber(text: string): number {
  if (text === '1' || text === '3' || text === '5') return Number(text)
  throw new InvalidArgumentError(
    'a new cluster has 1, 3 or 5 members; an even number adds no fault tolerance.',
  )
}

function machinesNumber(text: string): number {
  if (text === '3' || text === '5') return Number(text)
  throw new InvalidArgumentError(
    'expected 3 or 5; fewer tolerate no failure, and an even number adds no tolerance.',
  )
}

function runUp(shell: Shell, given: UpFlags): Promise<number> {
  if (given.config === undefined) return runConfigured(shell, given)
  // A detached supervisor reads the file again.
  return withInputFile(given.config, (config) =>
    runConfigured({ ...shell, args: [...shell.args, `--config=${config}`] }, { ...given, config }),
  )
}

async function runConfigured(shell: Shell, given: UpFlags): Promise<number> {
  if (shell.platform.startsWith('win32 '))
    throw new CliError({
      code: 'E_USAGE',
      message: 'a cluster cannot run on native Windows',
      fixes: [{ command: 'wsl --install', why: 'then run Skedia in WSL2' }],
    })
  const { config } = given
  const flags: UpFlags =
    config === undefined
      ? given
      : await (await import('../config/apply-config.ts')).applyConfig<UpFlags>(shell, up, { config })
  if (flags.machines) requireMachineLayout(flags.machines, requestedOf(shell, flags))
  const dir = dirForUp(shell, createNodeFiles(), flags)
  requireAccess(shell, createNodeFiles(), dir)
  const form = outputForm(shell, flags)
  // A bad backup is refused before the directory is touched.
  const backup = await backupOf(shell, flags)
  if (flags.restore === undefined) requireMountedDisk(shell, createNodeFiles(), dir)
  // A store member would only log this failure, and be restarted until the timeout.
  if (flags.etcdServers === undefined && !flags.background) requireLevel()
  // A user who starts the cluster of a killed test run does not want the next run to delete it.
  if (!flags.ephemeral && createNodeFiles().exists(clusterPaths(dir).clusterFile)) keepOwnedDirectory(dir)
  if (flags.detach)
    return detach(shell, { dir, form, name: flags.name ?? defaultName, isQuiet: flags.quiet === true })
  // The search for primes takes another core while this one loads the supervisor and issues certificates.
  const isNew = backup === undefined && !createNodeFiles().exists(clusterPaths(dir).clusterFile)
  const tokenKey = isNew ? createTokenKey() : undefined
  const { runInForeground } = await import('./up-foreground.ts')
  const derived = {
    backup,
    tokenKey,
    requested: requestedOf(shell, flags),
    timeoutMs: (flags.timeout ?? defaultTimeoutSeconds) * 1000,
    canExtendTimeout: flags.timeout === undefined,
  }
  const stay = (): Promise<number> => runInForeground(shell, { ...flags, ...derived }, dir, form)
  return flags.ephemeral ? (await import('./up-ephemeral.ts')).runEphemeral(shell, dir, stay) : stay()
}

function requestedOf(shell: Shell, flags: UpFlags): UpOptions {
  return {
    ...flags,
    name: flags.name ?? defaultName,
    etcd: etcdOf(shell, flags),
    dnsUpstreams: flags.dnsUpstream?.map(formatAddress),
  }
}

/** Paths are made absolute, because the next `up` may run in another directory. */
function etcdOf(shell: Shell, flags: UpFlags): EtcdEngine | undefined {
  const { etcdServers, etcdCafile, etcdCertfile, etcdKeyfile } = flags
  if (etcdServers === undefined) return undefined
  return {
    servers: describeStore({ etcdServers }).servers,
    ...(etcdCafile === undefined ? {} : { caFile: absolute(shell, etcdCafile) }),
    ...(etcdCertfile === undefined ? {} : { certificateFile: absolute(shell, etcdCertfile) }),
    ...(etcdKeyfile === undefined ? {} : { keyFile: absolute(shell, etcdKeyfile) }),
  }
}

function addBackupFlags(command: Command): Command {
  return command
    .option(
      '--backup-every <duration>',
      'take a backup at this interval, such as 6h; 0 turns it off',
      parseInterval,
    )
    .option('--backup-keep <n>', 'number of scheduled backups to keep (default: 7)', integer(1, 10_000))
    .option('--backup-dir <path>', "where to store them (default: backups/ in the cluster's directory)")
    .option('--backup-hook <command>', 'shell command to run after each one; "$1" is the file')
}

function parseInterval(text: string): number {
  const ms = parseDurationFlag(text)
  if (ms > 0 && ms < 1000) throw new InvalidArgumentError('expected 0, or at least 1s.')
  return ms
}
