/** Parses what `systemctl show` prints about a unit. Pure. */
import type { UnitState } from './service-host.ts'

export const UNIT_PROPERTIES = [
  'Id',
  'LoadState',
  'ActiveState',
  'Job',
  'NRestarts',
  'UnitFileState',
  'FragmentPath',
  'DropInPaths',
  'Type',
  'User',
  'ExecStart',
  'Environment',
  'EnvironmentFiles',
  'Listen',
  'BoundBy',
  'RequiredBy',
  'ConsistsOf',
] as const
type Property = (typeof UNIT_PROPERTIES)[number]

export function parseUnitState(text: string): UnitState {
  const lines = text.split('\n')
  const all = (name: Property): string[] =>
    lines.filter((line) => line.startsWith(`${name}=`)).map((line) => line.slice(name.length + 1))
  const first = (name: Property): string => all(name)[0] ?? ''
  const words = (name: Property): string[] => unquotedWords(first(name))
  // A remark follows each value, such as "(Stream)".
  const values = (name: Property): string[] =>
    all(name).map((value) => value.replace(/ \([^(]*\)$/, ''))
  return {
    id: first('Id'),
    loadState: first('LoadState'),
    activeState: first('ActiveState'),
    hasJob: Number.parseInt(first('Job'), 10) > 0,
    restartCount: Number(first('NRestarts')),
    isEnabled: first('UnitFileState') === 'enabled',
    path: first('FragmentPath'),
    dropInPaths: words('DropInPaths'),
    type: first('Type'),
    user: first('User'),
    command: /argv\[\]=(.*?) ;/.exec(first('ExecStart'))?.[1]?.split(' ') ?? [],
    environment: Object.fromEntries(words('Environment').map((word) => word.split(/=(.*)/, 2))),
    environmentFiles: values('EnvironmentFiles').filter(Boolean),
    listen: values('Listen').filter(Boolean),
    boundBy: words('BoundBy'),
    dependents: [...words('BoundBy'), ...words('RequiredBy'), ...words('ConsistsOf')],
  }
}

/** A word with special characters is in quotation marks. */
function unquotedWords(text: string): string[] {
  return [...text.matchAll(/"((?:\\.|[^\\"])*)"|\S+/g)].map(
    ([plain, quoted]) => quoted?.replace(/\\(.)/g, '$1') ?? plain,
  )
}
