/** `npm run bench -- <benchmark> [flags]`: benchmarks that run real processes. */
import type { RecordingBenchOptions } from './player.ts'
import { statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { Command, InvalidArgumentError, Option } from 'commander'
import { storeScenarios } from '../../cluster/observer/profiling/store-workloads.ts'
import { clinicTools } from '../../lib/platform/node/profiling/recorder.ts'
import { withPorts } from '../../harness/real/children.ts'
import { type ApiserverBenchOptions, benchApiserver, benchFormats } from './apiserver/apiserver.ts'
import { benchCluster, type ClusterBenchOptions } from './cluster/cluster.ts'
import type { DetectionOptions } from './detection.ts'
import { benchFailures, type FailureBenchOptions } from './failures.ts'
import { benchLifecycle, type LifecycleBenchOptions, lifecycleParts } from './lifecycle/lifecycle.ts'
import { benchLinearizability } from './linearizability/linearizability.ts'
import { benchNode, type NodeBenchOptions } from './node/node.ts'
import { profileBenchmark, type ProfileOptions } from './profile.ts'
import { benchScheduler, schedulerBenchParts } from './scheduler/scheduler.ts'
import { benchStore, defaultScenarios, scenarioNames, type StoreBenchOptions } from './store/store.ts'
import { benchUp } from './up.ts'

function parseNumber(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a number.')
}

function parseNumbers(text: string): readonly number[] {
  return text.split(',').map(parseNumber)
}

/** Parses a comma-separated subset of `choices`. */
function parseSomeOf<T extends string>(choices: readonly T[]): (text: string) => readonly T[] {
  return (text) =>
    text.split(',').map((each) => {
      const found = choices.find((choice) => choice === each)
      if (found !== undefined) return found
      throw new InvalidArgumentError(`Unknown value ${each}. Allowed: ${choices.join(', ')}.`)
    })
}

/** The types of tmpfs and ramfs in statfs(2). */
const memoryFileSystems = [0x0102_1994, 0x8584_58f6]

/** Every benchmark keeps its data in the temporary directory. */
function warnOfMemoryDisk(): void {
  if (memoryFileSystems.includes(statfsSync(tmpdir()).type))
    console.error(
      `warning: ${tmpdir()} is a tmpfs, where a sync costs nothing; set TMPDIR to a directory on a disk, such as /var/tmp`,
    )
}

const program = new Command()
  .name('npm run bench --')
  .description('benchmarks that run real processes')
  .showHelpAfterError()
  .hook('preAction', warnOfMemoryDisk)

program
  .command('lifecycle')
  .description('start, idle CPU and memory, first requests and reset of a test cluster')
  .option('--kube-apiserver <file>', 'also measure this binary, with etcd and the programs beside it')
  .option('--only <list>', `any of ${lifecycleParts.join(',')}`, parseSomeOf(lifecycleParts), lifecycleParts)
  .option('--rounds <n>', 'measurements per row', parseNumber, 3)
  .option('--idle-seconds <s>', 'how long to measure idle CPU', parseNumber, 60)
  .option('--port <p>', 'first of 140 ports', parseNumber, 22_200)
  .action((flags: LifecycleBenchOptions) => withPorts(flags.port, 140, () => benchLifecycle(flags)))

program
  .command('up')
  .description('cluster start and pod start times, and memory, as JSON')
  .option('--runs <n>', 'number of runs', parseNumber, 5)
  .option('--minutes <m>', 'minutes of load before memory is measured', parseNumber, 0)
  .option('--out <file>', 'also write the results to this JSON file')
  .action(benchUp)

program
  .command('cluster')
  .description('idle cost, and time until Deployments are ready on fake nodes')
  .option('--nodes <n>', 'fake nodes; 0 for the default cluster', parseNumber, 50)
  .option('--pods <n>', 'pods, in Deployments of 100', parseNumber, 1000)
  .option(
    '--idle-seconds <s>',
    'how long to settle, to measure idle CPU, and to measure latency',
    parseNumber,
    10,
  )
  .option('--timeout-seconds <s>', 'how long to wait for the pods', parseNumber, 600)
  .option(
    '--upstream <dir>',
    'also measure the kube-apiserver, kube-controller-manager and kube-scheduler there',
  )
  .option(
    '--faults',
    'afterwards, kill the store leader, an apiserver and the controller-manager (Skedia only)',
  )
  .option('--port <p>', 'first of 140 ports', parseNumber, 22_200)
  .action((flags: ClusterBenchOptions) => withPorts(flags.port, 140, () => benchCluster(flags)))

program
  .command('failures')
  .description('the longest gap in writes, watches, scaling and scheduling after each failure')
  .option('--rounds <n>', 'faults per row', parseNumber, 10)
  .option('--only <regex>', 'the rows whose title matches', '.')
  .option('--nodes <n>', 'fake nodes', parseNumber, 0)
  .option(
    '--pods <n>',
    'also kill the scheduler and the controller-manager beside this many pods',
    parseNumber,
    0,
  )
  .option('--upstream <dir>', 'also measure the kube-scheduler and kube-controller-manager there')
  .option('--port <p>', 'first of 140 ports', parseNumber, 22_200)
  .action((flags: FailureBenchOptions) => withPorts(flags.port, 140, () => benchFailures(flags)))

program
  .command('node')
  .description('time and memory for many real pods on one node; needs root')
  .option('--pods <n>', 'pods', parseNumber, 100)
  .option('--kubelet <file>', 'also measure this kubelet binary, with containerd')
  .option('--port <p>', 'first of 140 ports', parseNumber, 22_200)
  .action((flags: NodeBenchOptions) => withPorts(flags.port, 140, () => benchNode(flags)))

program
  .command('store')
  .description('store performance, compared with etcd if it is installed')
  .addOption(
    new Option('--only <list>', `any of ${scenarioNames.join(',')}`)
      .argParser(parseSomeOf(scenarioNames))
      .default(defaultScenarios, 'all but soak'),
  )
  .option('--subjects <list>', 'label substrings, such as native,skedia gRPC,etcd (default: all)', (text) =>
    text.split(','),
  )
  .option('--seconds <s>', 'duration of each measurement', parseNumber, 5)
  .option('--rounds <n>', 'measurements per row', parseNumber, 3)
  .option('--clients <list>', 'concurrent writers', parseNumbers, [1, 10, 100, 1000])
  .option('--restart-keys <n>', 'keys to write before the restart; 0 skips it', parseNumber, 1_000_000)
  .option('--minutes <m>', 'duration of the soak test', parseNumber, 10)
  .addOption(
    new Option('--quick', '2 s, one round, no restart').implies({ seconds: 2, rounds: 1, restartKeys: 0 }),
  )
  .option('--tls', 'use mutual TLS for Skedia (not for etcd)', false)
  .option('--no-grpc', "skip Skedia's gRPC API")
  .option('--markdown', 'print the table as Markdown')
  .option('--port <p>', 'first of 300 ports', parseNumber, 26_000)
  .option('--out <file>', 'the JSON (default: bench-results/store-<time>.json)')
  .action((flags: StoreBenchOptions) => withPorts(flags.port, 300, () => benchStore(flags)))

program
  .command('recording')
  .description("the share of the store's time that the record of elections takes")
  .option('--seconds <s>', 'duration of each measurement', parseNumber, 10)
  .option('--clients <list>', 'concurrent writers', parseNumbers, [100, 1])
  .option('--port <p>', 'first of 30 ports', parseNumber, 26_000)
  .action((flags: RecordingBenchOptions) =>
    withPorts(flags.port, 30, async () => (await import('./player.ts')).benchRecording(flags)),
  )

program
  .command('report')
  .description('the time to open the report of a large history in Chromium')
  .option('--operations <n>', 'the length of the history', parseNumber, 100_000)
  .option('--rounds <n>', 'measurements', parseNumber, 5)
  .action(async (flags) => (await import('./player.ts')).benchReport(flags))

program
  .command('linearizability')
  .description('CPU time of the checker on generated and public histories')
  .option('--histories <dir>', 'a directory with the clones porcupine and knossos')
  .option('--porcupine <file>', 'also measure this program, which calls Porcupine')
  .option('--only <regex>', 'the rows whose label matches', '.')
  .option('--rounds <n>', 'measurements per cell', parseNumber, 3)
  .action(benchLinearizability)

program
  .command('detection')
  .description('how many planted bugs a default skedia check finds')
  .option('--only <regex>', 'the rows whose name matches', '.')
  .option('--port <p>', "the checks' base port", parseNumber, 16_450)
  .action(async (flags: DetectionOptions) => (await import('./detection.ts')).benchDetection(flags))

program
  .command('scheduler')
  .description('CPU time per scheduling decision, and bindings per second')
  .option('--nodes <list>', 'cluster sizes', parseNumbers, [100, 1000, 5000])
  .option('--pods <n>', 'pods per measurement', parseNumber, 2000)
  .option(
    '--only <list>',
    `any of ${schedulerBenchParts.join(',')}`,
    parseSomeOf(schedulerBenchParts),
    schedulerBenchParts,
  )
  .option('--kube-scheduler <file>', 'also measure this kube-scheduler binary')
  .option('--port <p>', 'first of 120 ports', parseNumber, 13_800)
  .action(benchScheduler)

program
  .command('apiserver')
  .description('creates, gets, patches, lists and watches of pods through one API server')
  .option('--kube-apiserver <file>', 'also measure this kube-apiserver binary, on three etcd members')
  .option('--seconds <s>', 'duration of each measurement', parseNumber, 3)
  .option('--clients <list>', 'concurrent requests', parseNumbers, [100, 10, 1])
  .option('--formats <list>', `any of ${benchFormats.join(',')}`, parseSomeOf(benchFormats), benchFormats)
  .option('--only <regex>', 'the rows whose label matches', '.')
  .option('--http1', 'give each client an HTTP/1.1 connection, instead of a stream of a shared one')
  .option('--pods <n>', 'stored pods to read and list', parseNumber, 10_000)
  .option('--watches <n>', 'watches that receive each event', parseNumber, 300)
  .option('--port <p>', 'first of 20 ports', parseNumber, 11_800)
  .action((flags: ApiserverBenchOptions) => withPorts(flags.port, 20, () => benchApiserver(flags)))

program
  .command('profile')
  .description('profiles the store under load: `npm run profile -- [flags]`')
  .addOption(new Option('--scenario <s>').choices(storeScenarios).default('put'))
  .option('--clients <n>', 'concurrent requests', parseNumber, 100)
  .option('--seconds <s>', 'duration of the load', parseNumber, 5)
  .addOption(new Option('--tool <t>').choices(['cpu-prof', ...clinicTools]).default('cpu-prof'))
  .option('--top <n>', 'number of functions to list', parseNumber, 25)
  .option('--grpc', "use etcd's gRPC API")
  .option('--tls', 'mutual TLS', false)
  .option('--dir <d>', 'where profiles are written', `.clinic/${Math.round(performance.timeOrigin)}`)
  .option('--port <p>', 'first of 30 ports', parseNumber, 26_400)
  .action((flags: ProfileOptions) => withPorts(flags.port, 30, () => profileBenchmark(flags)))

try {
  await program.parseAsync()
} catch (error) {
  // The benchmarks report what they lack in a plain Error. Any other class keeps its stack trace.
  if (!(error instanceof Error) || error.constructor !== Error) throw error
  console.error(`error: ${error.message}`)
  process.exit(1)
}
