/** Makes suggested commands ready to paste: they name the user's program, and select the right cluster. */
import type { Files } from '../../../lib/platform/files.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import type { Fix } from '../../../lib/component/cli-error.ts'

/** The commands whose `--name` and `--dir` select a cluster. */
const clusterCommands = new Set(
  'backup check cut dashboard down export heal image kill kubeconfig logs machine member node pause profile recover reset resume rotate service slow-disk start status token top up upgrade why'.split(
    ' ',
  ),
)

/** Empty for the default cluster, ` --name x` for others in the state directory, and otherwise ` --dir …`. */
export function clusterFlag({ name, dir }: { readonly name: string; readonly dir: string }): string {
  if (!dir.endsWith(`/skedia/${name}`)) return ` --dir ${quoted(dir)}`
  return name === 'skedia' ? '' : ` --name ${name}`
}

/** Copies `--name` and `--dir` from the failed command line to its fixes. */
export function forSameCluster(fixes: readonly Fix[], args: readonly string[]): readonly Fix[] {
  if (!clusterCommands.has(args[0] ?? '') && args[0] !== 'join') return fixes
  const words = args.flatMap((arg) => /^(--name|--dir)=(.*)$/.exec(arg)?.slice(1) ?? arg)
  const flags = words.flatMap((word, at) =>
    /^--(name|dir)$/.test(word) ? [word, quoted(words[at + 1] ?? '')] : [],
  )
  return withClusterFlag(fixes, ['', ...flags].join(' '))
}

/** Appends `flag` to each `skedia` command that selects no cluster yet. */
export function withClusterFlag(fixes: readonly Fix[], flag: string): readonly Fix[] {
  return fixes.map((fix) => {
    const name = /skedia(?:\.js)? ([\w-]+)[^&|]*$/.exec(fix.command)?.[1] ?? ''
    if (!clusterCommands.has(name) || / --(name|dir|all|help)\b/.test(fix.command)) return fix
    return { ...fix, command: fix.command + flag }
  })
}

/** The flag that selects this cluster. */
export function nameFlag(found: {
  readonly cluster: { readonly name: string }
  readonly dir: string
}): string {
  return clusterFlag({ name: found.cluster.name, dir: found.dir })
}

/** What the user must type to run this Skedia. */
export function skediaCommandOf(
  { env, entry }: { readonly env: Readonly<Record<string, string | undefined>>; readonly entry: string },
  files: Pick<Files, 'exists'>,
): string {
  const manager = env['npm_config_user_agent']?.split('/')[0]
  const managed = `${{ pnpm: 'pnpm exec', yarn: 'yarn' }[manager ?? ''] ?? 'npx'} skedia`
  // A package manager adds Skedia to the PATH only for its own child processes, and not for the user's shell.
  if (manager !== undefined || env['npm_command'] !== undefined) return managed
  const isOnPath = env['PATH']?.split(':').some((directory) => files.exists(`${directory}/skedia`)) ?? true
  return isOnPath ? 'skedia' : `node ${quoted(entry)}`
}

/** Puts `program` in place of `skedia` in a command line. `skedia join` stays: it is for another machine. */
export function withProgram(command: string, program: string): string {
  return command.replace(/(?<=^|&& |\bsudo )skedia(?= (?!join\b))/g, () => program)
}
