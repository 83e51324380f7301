/** Access modes of volumes and claims. */
import { checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, required } from '../meta/field-error.ts'

const modes = ['ReadOnlyMany', 'ReadWriteMany', 'ReadWriteOnce', 'ReadWriteOncePod']
const shortModes: Readonly<Record<string, string>> = {
  ReadWriteOnce: 'RWO',
  ReadOnlyMany: 'ROX',
  ReadWriteMany: 'RWX',
  ReadWriteOncePod: 'RWOP',
}

/** Abbreviates access modes for table output: `RWO,ROX`. */
export function accessModesText(accessModes: readonly string[] | undefined): string {
  const given = new Set(accessModes ?? [])
  return Object.keys(shortModes)
    .filter((mode) => given.has(mode))
    .map((mode) => shortModes[mode])
    .join(',')
}

/** Requires at least one valid mode. ReadWriteOncePod cannot be combined with others. */
export function validateAccessModes(accessModes: readonly string[] | undefined, field: string): FieldErrors {
  if (!accessModes?.length)
    return [required(field, field.startsWith('spec') ? 'at least 1 access mode is required' : '')]
  return collect(
    accessModes.flatMap((mode) => checkEnum(field, mode, modes)),
    accessModes.length > 1 &&
      accessModes.includes('ReadWriteOncePod') &&
      forbiddenField(field, 'may not use ReadWriteOncePod with other access modes'),
  )
}
