/** `skedia apiserver`, which can also run the components that `skedia envtest` asks for. */
import { startApiserver } from '../apiserver/index.ts'
import { defineFlags, processIo, run } from '../apiserver/main.ts'
import type { EntryPoint } from '../lib/component/entry-point.ts'

export const apiserverEntry: EntryPoint = {
  defineFlags,
  run: (platform, argv) =>
    run(platform, argv, {
      ...processIo,
      start: async (platform, config, { envtestNodes }) =>
        envtestNodes === undefined
          ? startApiserver(platform, config)
          : (await import('./envtest-additions.ts')).startWithAdditions(platform, config, envtestNodes),
    }),
}
