/** The additional flags of components, from `skedia up --config`. Pure. */
import type { ExtraArg, ExtraArgs } from './cluster-file.ts'

export function argumentsOf(args: readonly ExtraArg[] = []): readonly string[] {
  return args.map((arg) => (typeof arg === 'string' ? arg : `${arg.flag}=${arg.file}`))
}

/** Those that a worker needs. The others can name keys that it must not get. */
export function nodeArgsOf({ kubelet = [], proxy = [] }: ExtraArgs): ExtraArgs {
  return { kubelet, proxy }
}

/** Maps each file that the flags name. `name` is unique among them, and suits a file. */
export function mapInputFiles(all: ExtraArgs, map: (path: string, name: string) => string): ExtraArgs {
  return Object.fromEntries(
    Object.entries(all).map(([kind, args]) => [
      kind,
      args.map((arg, at) =>
        typeof arg === 'string'
          ? arg
          : { ...arg, file: map(arg.file, `${kind}-${at}${arg.flag.slice(1)}.conf`) },
      ),
    ]),
  )
}
