/** Makes the commands that are printed as hints mean the cluster that the user meant. */
import type { Fix } from './cli-error.ts'

/** The verbs that take `--name` and `--dir` to choose a cluster. */
const clusterVerbs = new Set(
  'backup check cut dashboard down export heal image kill kubeconfig logs machine member node pause recover resume start status token top up upgrade why'.split(
    ' ',
  ),
)

/** Nothing for the default cluster, ` --name x` for another of the state directory, and else ` --dir …`. */
export function clusterFlag({ name, dir }: { readonly name: string; readonly dir: string }): string {
  if (!dir.endsWith(`/skedia/${name}`)) return ` --dir ${quoted(dir)}`
  return name === 'skedia' ? '' : ` --name ${name}`
}

/**
 * Adds the `--name` and `--dir` of the command line that has failed to each fix that names no cluster itself.
 */
export function forSameCluster(fixes: readonly Fix[], args: readonly string[]): readonly Fix[] {
  if (!clusterVerbs.has(args[0] ?? '')) return fixes
  const words = args.flatMap((arg) => /^(--name|--dir)=(.*)$/.exec(arg)?.slice(1) ?? arg)
  const flags = words.flatMap((word, at) =>
    /^--(name|dir)$/.test(word) ? [word, quoted(words[at + 1] ?? '')] : [],
  )
  return withClusterFlag(fixes, ['', ...flags].join(' '))
}

/** Appends `flag` to each `skedia` command that selects no cluster yet. */
export function withClusterFlag(fixes: readonly Fix[], flag: string): readonly Fix[] {
  return fixes.map((fix) => {
    const verb = /skedia(?:\.js)? (\w+)[^&|]*$/.exec(fix.command)?.[1] ?? ''
    if (!clusterVerbs.has(verb) || / --(name|dir|all|help)\b/.test(fix.command)) return fix
    return { ...fix, command: fix.command + flag }
  })
}

/** As one word of a shell. */
export function quoted(word: string): string {
  return /^[\w./~-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

/** The flag that makes a printed command mean this cluster. */
export function nameFlag(found: {
  readonly cluster: { readonly name: string }
  readonly dir: string
}): string {
  return clusterFlag({ name: found.cluster.name, dir: found.dir })
}
