/** The function libraries available to CEL expressions. */
import { FunctionTable } from '../function-table.ts'
import { amountLibrary } from './amounts.ts'
import { authorizerLibrary } from './authorizer.ts'
import { formatLibrary } from './format.ts'
import { listLibrary } from './lists.ts'
import { networkLibrary } from './network.ts'
import { quantityLibrary } from './quantities.ts'
import { regexLibrary } from './regex.ts'
import { standardLibrary } from './standard.ts'
import { stringLibrary } from './strings.ts'

let table: FunctionTable | undefined

/** Returns the immutable function table, building it on first use. */
export function kubernetesFunctions(): FunctionTable {
  table ??= new FunctionTable([
    standardLibrary,
    stringLibrary,
    regexLibrary,
    listLibrary,
    amountLibrary,
    quantityLibrary,
    networkLibrary,
    formatLibrary,
    authorizerLibrary,
  ])
  return table
}
