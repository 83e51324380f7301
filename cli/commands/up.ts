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
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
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
import { bringUp, type BringUpOptions, type RunningCluster } from '../../cluster/lifecycle/bring-up.ts'
import { awaitSupervisorExit } from '../../cluster/supervisor/watchdog.ts'
import { requireMachineLayout } from '../../cluster/options/shape.ts'
import type { UpOptions } from '../../cluster/options/up-options.ts'
import { startBalancerThread } from '../../cluster/network/load-balancer/balancer-thread.ts'
import { createClusterPlatform } from '../../cluster/host/cluster-platform.ts'
import { version } from '../../cluster/version.ts'
import { type Address, formatAddress } from '../../lib/platform/network.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { loadLevel } from '../../lib/platform/node/level-package.ts'
import { keepOwnedDirectory } from '../../lib/platform/node/owned-directories.ts'
import { watchParent } from '../../lib/platform/node/parent.ts'
import { withInputFile } from '../../lib/platform/node/piped-input.ts'
import { createNodePlatform, installFatalHandlers } from '../../lib/platform/node/platform.ts'
import { createFileRecorder } from '../../lib/platform/node/recorder.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { addHostAliasFlag, parseUpstreamsOfNodes } from '../../addons/dns/startup/flags.ts'
import { addVersionFlags, type Switches } from '../../lib/component/feature-flags.ts'
import { describeStore, parseServers } from '../../apiserver/startup/store-access.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { readyEvent, renderBanner } from '../output/banner.ts'
import { outputForm, type OutputForm, renderNews, renderNote, renderStep } from '../output/steps.ts'
import type { Subcommand } from '../subcommand.ts'
import { grantAccess } from './up-access.ts'
import { detach } from './up-detach.ts'
import { ephemeralOption, runEphemeral } from './up-ephemeral.ts'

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
      .addOption(ephemeralOption())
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
  if (flags.etcdServers === undefined && !flags.background) loadLevel()
  // A user who starts the cluster of a killed test run does not want the next run to delete it.
  if (!flags.ephemeral && createNodeFiles().exists(clusterPaths(dir).clusterFile)) keepOwnedDirectory(dir)
  if (flags.detach)
    return detach(shell, { dir, form, name: flags.name ?? defaultName, isQuiet: flags.quiet === true })
  const stay = (): Promise<number> => runInForeground(shell, { ...flags, backup }, dir, form)
  return flags.ephemeral ? runEphemeral(shell, dir, stay) : stay()
}

async function runInForeground(
  shell: Shell,
  flags: UpFlags & Pick<BringUpOptions, 'backup'>,
  dir: string,
  form: OutputForm,
): Promise<number> {
  const write = (text: string) => {
    if (!flags.quiet) shell.stdout.write(text)
  }
  const onNote = (note: string): void => write(renderNote(form, note))
  const recorder = createFileRecorder(`${clusterPaths(dir).elections}/supervisor.jsonl`)
  const platform = { ...createClusterPlatform('supervisor'), recorder, fatal: fatalOf(shell) }
  installFatalHandlers(platform.fatal)
  const own = { platform, shell, dir, onNote }
  const start = await starterOf(flags, own)
  if (start === undefined) return exitCodes.ok
  const stopping = new AbortController()
  const stopRequested = new Promise<void>((resolve) =>
    stopping.signal.addEventListener('abort', () => resolve(), { once: true }),
  )
  const started: { cluster?: RunningCluster; isStoppedFromOutside?: boolean } = {}
  const requestStop = () => {
    if (stopping.signal.aborted) {
      shell.stderr.write('killing everything now\n')
      void (started.cluster?.stopNow() ?? Promise.resolve()).finally(() => shell.exit(exitCodes.interrupted))
    }
    stopping.abort(interrupted())
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) shell.onSignal(signal, requestStop)
  if (flags.ephemeral) watchParent(() => stopping.abort(interrupted()))

  if (form !== 'json') write(`skedia ${version} · node ${shell.nodeVersion} · ${shell.platform}\n\n`)
  const running = await start({
    backup: flags.backup,
    ...own,
    balancer: startBalancerThread(platform, onNote),
    hasWatchdog: flags.background,
    loadConsistencyCheck: async () => (await import('../../harness/real/register-check.ts')).RegisterCheck,
    requested: requestedOf(shell, flags),
    runtime: flags.runtime,
    timeoutMs: (flags.timeout ?? defaultTimeoutSeconds) * 1000,
    canExtendTimeout: flags.timeout === undefined,
    stepTimeoutMs: flags.stepTimeout && flags.stepTimeout * 1000,
    onStep: (step) => write(renderStep(form, step)),
    onStop: () => {
      started.isStoppedFromOutside = true
      stopping.abort(interrupted())
    },
    signal: stopping.signal,
  })
  started.cluster = running
  const { watchdog } = running.supervisor
  await watchdog?.start()
  const access = { shell, files: platform.files, flags, onNote, signal: stopping.signal }
  const narrator = flags.quiet || flags.background ? undefined : await narratorOf(own, running, form)
  const code = announce(shell, running, form, await grantAccess(access, running))
  await stopRequested
  await narrator?.close()
  await watchdog?.close()
  if (form !== 'json') write('\nstopping pods and processes (press Ctrl-C again to kill them)\n')
  const startMs = platform.clock.monotonicMs()
  await running.stop()
  // The other command may be `down --purge`, so this message does not promise that the data is kept.
  const fate = started.isStoppedFromOutside ? 'as another command asked' : `all data kept in ${dir}`
  const stopMs = Math.round(platform.clock.monotonicMs() - startMs)
  write(
    form === 'json'
      ? `${JSON.stringify({ v: 1, type: 'stopped', ms: stopMs })}\n`
      : ` stopped in ${stopMs} ms · ${flags.ephemeral ? `removing ${dir}` : fate}\n`,
  )
  return code
}

function fatalOf(shell: Shell): (error: Error) => void {
  return (error) => {
    shell.stderr.write(`skedia up: ${error.stack ?? error.message}\n`)
    shell.exit(exitCodes.bug)
  }
}

async function narratorOf(
  { platform, shell }: { readonly platform: Platform; readonly shell: Shell },
  running: RunningCluster,
  form: OutputForm,
): Promise<Component | undefined> {
  if (form === 'json') return undefined
  const { narrate } = await import('../../cluster/observer/narrator.ts')
  return narrate(platform, running, (tone, text) =>
    shell.stdout.write(renderNews(form, { atMs: platform.clock.wallMs(), tone, text })),
  )
}

/** The function that starts the cluster. A watchdog waits here, and gets undefined if it is never needed. */
async function starterOf(
  { takeOver, watchdog }: UpFlags,
  own: Parameters<typeof awaitSupervisorExit>[0],
): Promise<typeof bringUp | undefined> {
  if (!takeOver && !watchdog) return bringUp
  // Import before waiting, because the installed files may have changed by the time that the supervisor dies.
  const successor = await import('../../cluster/lifecycle/take-over.ts')
  if (takeOver) return successor.takeOver
  const predecessor = await awaitSupervisorExit(own)
  return predecessor && ((options) => successor.succeed(options, predecessor))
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

function interrupted(): CliError {
  return new CliError({
    code: 'E_NOT_READY',
    message: 'stopped before the cluster was Ready',
    exitCode: exitCodes.interrupted,
  })
}

/** Prints the summary and returns the exit code. */
function announce(shell: Shell, running: RunningCluster, form: OutputForm, clientDir: string): number {
  const { missing, timedOut } = running.readiness
  shell.stdout.write(
    renderBanner(
      form,
      { ...readyEvent(running), kubeconfig: clusterPaths(clientDir).kubeconfig },
      shell.program,
    ),
  )
  return missing.length === 0 && !timedOut ? exitCodes.ok : timedOut ? exitCodes.timedOut : exitCodes.failed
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
