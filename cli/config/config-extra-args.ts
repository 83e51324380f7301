/** The mapping `extraArgs` of a configuration file. The components' own parsers check it. */
import { Command } from 'commander'
import {
  clusterPaths,
  type ExtraArg,
  type ExtraArgs,
  type ProcessKind,
} from '../../cluster/definition/cluster-file.ts'
import { planCluster } from '../../cluster/definition/cluster-plan.ts'
import { listeningFlagOf } from '../../cluster/definition/extra-args.ts'
import { commandLineOf } from '../../cluster/supervisor/process-arguments.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Subcommand } from '../subcommand.ts'
import {
  argumentsFor,
  ConfigError,
  mappingAt,
  parseArguments,
  type PathBase,
  suggestion,
  takesPath,
} from './config-values.ts'
import type { EntryPoint } from '../../lib/component/entry-point.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'

const components: Readonly<Record<string, readonly [ProcessKind, () => Promise<EntryPoint>]>> = {
  store: ['store', () => import('../../store/main.ts')],
  apiserver: ['apiserver', () => import('../../apiserver/main.ts')],
  controllerManager: ['controller-manager', () => import('../../controllers/main.ts')],
  scheduler: ['scheduler', () => import('../../scheduler/main.ts')],
  kubelet: ['kubelet', () => import('../../kubelet/main.ts')],
  proxy: ['proxy', () => import('../../addons/proxy/main.ts')],
}

/** Flags that `skedia up` passes to a component, and that the user may override. */
const replaceable = [
  '--max-pods',
  '--eviction-hard',
  '--service-account-issuer',
  '--proxy-mode',
  '--enable-bootstrap-token-auth',
]
/** Flags that the user may not set, in addition to those that `skedia up` always passes. */
const reserved = [
  '--config',
  '--leader-elect',
  '--register-with-taints',
  '--fake-nodes',
  '--container-runtime-endpoint',
  '--revoked-groups-file',
  '--force-new-cluster',
  '--service-account-signing-endpoint',
]

const metricsAdvice = '; docs/guides/monitoring.md shows how to scrape every component'

/** Reads no file. @throws ConfigError */
export async function parseExtraArgs(value: unknown, base: PathBase): Promise<ExtraArgs> {
  const sections = mappingAt('extraArgs', value, Object.keys(components))
  const found: Partial<Record<ProcessKind, readonly ExtraArg[]>> = {}
  for (const [key, [kind, load]] of Object.entries(components)) {
    if (sections[key] === undefined) continue
    const command = parserOf({ define: (await load()).defineFlags })
    const known = command.options.map(({ long }) => long?.slice(2)).filter(isDefined)
    found[kind] = Object.entries(mappingAt(`extraArgs.${key}`, sections[key])).flatMap(([written, one]) => {
      const name = written.replace(/^--/, '')
      const at = `extraArgs.${key}.${written}`
      const option = command.options.find(({ long }) => long === `--${name}`)
      if (option === undefined)
        throw new ConfigError(`${at}: skedia ${kind} has no such flag${suggestion(name, known)}`)
      if (managedFlagsOf(kind).includes(`--${name}`))
        throw new ConfigError(
          `${at}: skedia up sets this flag itself${name.includes('metrics') ? metricsAdvice : ''}`,
        )
      const args = argumentsFor(at, option, one, base)
      parseArguments(at, command, args)
      const isInput = takesPath(option) && /-(file|config)$/.test(name)
      return args.map((arg) => (isInput ? { flag: `--${name}`, file: arg.slice(name.length + 3) } : arg))
    })
  }
  return found
}

/** The replicas on one machine cannot all listen on the same port. @throws ConfigError */
export function checkOwnPorts(
  args: ExtraArgs,
  counts: Readonly<Record<'members' | 'replicas', number>>,
): void {
  for (const [key, [kind]] of Object.entries(components)) {
    const flag = listeningFlagOf(args[kind])
    const count = kind === 'store' ? counts.members : counts.replicas
    if (flag && count > 1 && ['store', 'scheduler', 'controller-manager'].includes(kind))
      throw new ConfigError(
        `extraArgs.${key}.${flag}: ${count} processes on this machine would share that port${metricsAdvice}`,
      )
  }
}

/** Validates the apiserver's policy and key files by reading them as the apiserver does. @throws CliError */
export async function checkApiserverArgs(args: readonly string[]): Promise<void> {
  const { defineFlags, readPolicies } = await import('../../apiserver/main.ts')
  const command = parserOf({ define: defineFlags })
  command.parseOptions([...args])
  await readPolicies(createNodeFiles(), command.opts())
}

/** A parser that throws, and prints and runs nothing. */
export function parserOf(subcommand: Subcommand): Command {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => {} })
  subcommand.define(command, () => {})
  return command
}

function managedFlagsOf(kind: ProcessKind): readonly string[] {
  const cluster = planCluster({
    ...{ name: '', id: '', token: '', createdAt: '', skediaVersion: '', basePort: 6443, networkIndex: 0 },
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    runtime: { kind: 'runc' },
  })
  const input = { cluster, paths: clusterPaths(''), nodePath: '', entry: '' }
  const passed = cluster.processes
    .filter((spec) => spec.kind === kind)
    .flatMap((spec) => commandLineOf(input, spec).args)
  return [...reserved, ...passed.map((arg) => arg.replace(/=.*/, ''))].filter(
    (flag) => !replaceable.includes(flag),
  )
}
