/** kube-controller-manager's `--cloud-provider` and `--cloud-config`. */
import { type Command, Option } from 'commander'
import { cloudControllers, createLocalCloud } from '../cloud/index.ts'
import type { ControllerDefinition } from '../framework/controller.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { Platform } from '../../lib/platform/platform.ts'

export interface CloudFlags {
  readonly cloudProvider: 'external' | 'local'
  readonly cloudConfig?: string
}

export function addCloudFlags(command: Command): Command {
  return command
    .addOption(
      new Option(
        '--cloud-provider <name>',
        'local provides load balancers and routes on this machine; external runs no cloud controllers',
      )
        .choices(['external', 'local'])
        .default('external'),
    )
    .option('--cloud-config <file>', "the provider's own configuration, as JSON")
}

/** The controllers of the selected provider. @throws CliError */
export function cloudControllersFrom(platform: Platform, flags: CloudFlags): readonly ControllerDefinition[] {
  if (flags.cloudProvider === 'external') return []
  const path = flags.cloudConfig ?? ''
  const text = readFlagFile(platform.files, '--cloud-config', path)
  try {
    return cloudControllers(createLocalCloud(platform, configIn(JSON.parse(text))))
  } catch (error) {
    throw new CliError({
      code: 'E_COMPONENT',
      message: 'invalid --cloud-config file',
      found: `${path}: ${error instanceof Error ? error.message : String(error)}`,
      fixes: [{ command: `cat ${quoted(path)}`, why: 'it needs balancerRange, such as "10.64.128.0/17"' }],
      cause: error,
    })
  }
}

function configIn(parsed: unknown): Parameters<typeof createLocalCloud>[1] {
  const fields = new Map<string, unknown>(Object.entries(parsed ?? {}))
  const text = (name: string) => {
    const value = fields.get(name)
    return typeof value === 'string' ? value : undefined
  }
  return {
    balancerRange: text('balancerRange') ?? '',
    bridge: text('bridge'),
    hasFront: fields.get('hasFront') === true,
    namespacePrefix: text('namespacePrefix'),
  }
}
