/** The additional flags of components, from `skedia up --config`. Pure. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ExtraArg, ExtraArgs } from './cluster-file.ts'

export function argumentsOf(args: readonly ExtraArg[] = []): readonly string[] {
  return args.map((arg) => (typeof arg === 'string' ? arg : `${arg.flag}=${arg.file}`))
}

/** The name of a flag that makes a store member, scheduler or controller-manager open another port. */
export function listeningFlagOf(args: readonly ExtraArg[] | undefined): string | undefined {
  const all = argumentsOf(args)
  if (all.includes('--secure-port=0')) return undefined
  return all
    .map((arg) => /^--(bind-address|secure-port|listen-[\w-]+-urls)=(?!.*:0$)/.exec(arg)?.[1])
    .filter(isDefined)[0]
}

/**
 * Returns the flags that a worker needs. The control plane's flags are omitted, because they can name key
 * files that a worker must not receive.
 */
export function nodeArgsOf({ kubelet = [], proxy = [] }: ExtraArgs): ExtraArgs {
  return { kubelet, proxy }
}

/**
 * Replaces the path of each file that the flags name with the result of `map`. The `name` that `map` receives
 * is a unique file name for that file.
 */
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
