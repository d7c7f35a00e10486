<#
.SYNOPSIS
Sets up classic Outlook and the add-in CalDav Synchronizer for Posthouse. Run it as a user logon script.

.DESCRIPTION
While the Outlook profile is missing, the script makes Outlook import it at its next start. Afterwards,
each run connects the user's calendars, task lists and address books to Outlook folders. The changes take
effect when Outlook next starts. The script only reads from the server, and deletes nothing in Outlook.

.PARAMETER DryRun
Prints the changes without making them.

.PARAMETER Credential
The user's address and password, for a server that does not accept the Windows sign-in.

.PARAMETER ProfileName
The Outlook profile that has the user's IMAP account.
#>
#Requires -Version 5.1
[CmdletBinding()]
param(
    [switch] $DryRun,
    [pscredential] $Credential,
    [string] $ProfileName = 'Posthouse'
)

Set-StrictMode -Version 3
$ErrorActionPreference = 'Stop'

$OutlookKey = 'Software\Microsoft\Office\16.0\Outlook'
$AddInKey = 'Software\CalDavSynchronizer'

# The script replaces the add-in's entries whose names have this prefix, and leaves all others alone.
$EntryPrefix = 'Posthouse: '

# The only modes that the script uses. The add-in's default would make the server a copy of Outlook.
$TwoWay = 'MergeInBothDirections'
$ReadOnly = 'ReplicateServerIntoOutlook'

# The values of OlDefaultFolders. The names of the folders depend on Outlook's language.
$FolderTypes = @{ Event = 9; Contact = 10; Task = 13 }

$Namespaces = @{ d = 'DAV:'; cal = 'urn:ietf:params:xml:ns:caldav'; card = 'urn:ietf:params:xml:ns:carddav' }

# Every change goes through this function, so that a dry run makes none.
function Invoke-Change([string] $Description, [scriptblock] $Change) {
    if ($DryRun) {
        Write-Host "Dry run: $Description"
    } else {
        Write-Host $Description
        & $Change
    }
}

# The registry is accessed through WScript.Shell, because PowerShell's registry provider would take the
# slash in "Internet Free/Busy" for a separator.
function Get-RegistryValue([string] $Path) {
    try { $Shell.RegRead("HKCU\$Path") } catch { $null }
}

function Set-RegistryValue([string] $Path, [object] $Value) {
    if ((Get-RegistryValue $Path) -ceq $Value) { return }
    $type = if ($Value -is [int]) { 'REG_DWORD' } else { 'REG_SZ' }
    Invoke-Change "Set HKCU\$Path" { $Shell.RegWrite("HKCU\$Path", $Value, $type) }
}

function Set-Preferences {
    Set-RegistryValue "$OutlookKey\AutoDiscover\ExcludeExplicitO365Endpoint" 1
    if ($Settings.free_busy_url) {
        Set-RegistryValue "$OutlookKey\Options\Calendar\Internet Free/Busy\Read URL" $Settings.free_busy_url
    }
    # The add-in's test for a network connection fails where Microsoft's test server is blocked.
    Set-RegistryValue "$AddInKey\CheckIfOnline" 0
    Set-RegistryValue "$AddInKey\CheckForNewerVersions" 0
    Set-RegistryValue "$AddInKey\TriggerSyncAfterSendReceive" 1
}

# Outlook imports the profile file only at a start at which it finds no First-Run value.
function Request-ProfileImport {
    if ($ProfileName -ne 'Posthouse') { throw "Outlook has no profile named $ProfileName." }
    Set-RegistryValue "$OutlookKey\Setup\ImportPRF" "$PSScriptRoot\posthouse-outlook.prf"
    Set-RegistryValue "$OutlookKey\Setup\DisableOffice365SimplifiedAccountCreation" 1
    $firstRun = "$OutlookKey\Setup\First-Run"
    if ($null -ne (Get-RegistryValue $firstRun)) {
        Invoke-Change "Remove HKCU\$firstRun" { $Shell.RegDelete("HKCU\$firstRun") }
    }
    Write-Host 'Outlook imports the profile at its next start. Calendars, contacts and tasks follow at the next run.'
}

function Select-Node([xml.XmlNode] $Node, [string] $XPath) {
    Select-Xml -Xml $Node -XPath $XPath -Namespace $Namespaces | ForEach-Object { $_.Node }
}

function Select-Text([xml.XmlNode] $Node, [string] $XPath) {
    Select-Node $Node $XPath | ForEach-Object { $_.InnerText }
}

# Returns the response elements of a PROPFIND. In Windows PowerShell, Invoke-WebRequest lacks this method.
function Find-Properties([string] $Path, [int] $Depth, [string] $Properties) {
    if (-not $Path.StartsWith('/')) { throw "The server has named the invalid path '$Path'." }
    $request = [Net.WebRequest]::Create($Settings.server + $Path)
    $request.Method = 'PROPFIND'
    $request.ContentType = 'application/xml; charset=utf-8'
    $request.AllowAutoRedirect = $false
    $request.Headers.Add('Depth', "$Depth")
    if ($Credential) {
        $pair = [Text.Encoding]::UTF8.GetBytes("$($Credential.UserName):$($Credential.GetNetworkCredential().Password)")
        $request.Headers.Add('Authorization', "Basic $([Convert]::ToBase64String($pair))")
    } else {
        $request.UseDefaultCredentials = $true
    }
    $declarations = $Namespaces.Keys | ForEach-Object { "xmlns:$_='$($Namespaces[$_])'" }
    $body = [Text.Encoding]::UTF8.GetBytes("<d:propfind $declarations><d:prop>$Properties</d:prop></d:propfind>")
    try {
        $stream = $request.GetRequestStream()
        $stream.Write($body, 0, $body.Length)
        $stream.Close()
        $response = $request.GetResponse()
    } catch {
        throw "Cannot read $($request.RequestUri): $($_.Exception.GetBaseException().Message)"
    }
    try {
        if ([int] $response.StatusCode -ne 207) { throw "$($request.RequestUri) has the status $([int] $response.StatusCode)." }
        $document = [xml]::new()
        $document.Load($response.GetResponseStream())
    } finally {
        $response.Close()
    }
    Select-Node $document '/d:multistatus/d:response'
}

function Get-Principal([string] $Path) {
    $response = Find-Properties $Path 0 '<cal:calendar-user-address-set/><cal:calendar-home-set/><card:addressbook-home-set/>'
    $addresses = @(Select-Text $response './/cal:calendar-user-address-set/d:href')
    [pscustomobject] @{
        Addresses    = @($addresses -like 'mailto:*' -replace '^mailto:')
        CalendarHome = Select-Text $response './/cal:calendar-home-set/d:href'
        ContactHome  = Select-Text $response './/card:addressbook-home-set/d:href'
    }
}

# Returns one collection for each kind of item that a DAV collection can hold.
function ConvertTo-Collection([xml.XmlNode] $Response, [string[]] $DefaultPaths) {
    $path = Select-Text $Response 'd:href'
    $kinds = @(
        if (Select-Node $Response ".//cal:comp[@name='VEVENT']") { 'Event' }
        if (Select-Node $Response ".//cal:comp[@name='VTODO']") { 'Task' }
        if (Select-Node $Response './/d:resourcetype/card:addressbook') { 'Contact' }
    )
    $privileges = @(Select-Node $Response './/d:privilege/*' | ForEach-Object { $_.LocalName })
    $isWritable = -not ('bind', 'unbind', 'write-content' | Where-Object { $_ -notin $privileges })
    foreach ($kind in $kinds) {
        $actsFor = $null
        if ($kind -eq 'Event' -and 'schedule-send' -in $privileges) {
            $actsFor = (Get-Principal (Select-Text $Response './/d:owner/d:href')).Addresses | Select-Object -First 1
        }
        [pscustomobject] @{
            Path      = $path
            Kind      = $kind
            Name      = Select-Text $Response './/d:displayname'
            Mode      = if ($isWritable) { $TwoWay } else { $ReadOnly }
            IsDefault = $isWritable -and $path -cin $DefaultPaths -and $kind -eq $kinds[0]
            IsMixed   = $kinds.Count -gt 1
            ActsFor   = $actsFor
        }
    }
}

# Returns the user's own, shared and public collections. The global address list is left to LDAP.
function Get-Collections([object] $User) {
    $properties = '<d:displayname/><d:resourcetype/><d:owner/><d:current-user-privilege-set/>' +
        '<cal:supported-calendar-component-set/><cal:schedule-default-calendar-URL/>'
    $responses = @($User.CalendarHome, $User.ContactHome | ForEach-Object { Find-Properties $_ 1 $properties })
    $defaultPaths = @("$($User.CalendarHome)tasks/", "$($User.ContactHome)contacts/")
    $defaultPaths += @($responses | ForEach-Object { Select-Text $_ './/cal:schedule-default-calendar-URL/d:href' })
    $responses | ForEach-Object { ConvertTo-Collection $_ $defaultPaths } |
        Where-Object { $_.Path -cne "$($User.ContactHome)company/" }
}

# The add-in declares UTF-16 in files that it writes as UTF-8, so the declaration is ignored and removed.
function Read-Document([string] $File, [string] $RootName) {
    $document = [xml]::new()
    $text = if (Test-Path -LiteralPath $File) { [IO.File]::ReadAllText($File) } else { "<$RootName/>" }
    $document.LoadXml($text)
    if ($document.FirstChild -is [xml.XmlDeclaration]) { $null = $document.RemoveChild($document.FirstChild) }
    $document
}

# The file is replaced in one step, because the add-in must never read a part of it.
function Save-Document([xml] $Document, [string] $File) {
    Invoke-Change "Write $File" {
        $null = [IO.Directory]::CreateDirectory([IO.Path]::GetDirectoryName($File))
        $Document.Save("$File.new")
        if (Test-Path -LiteralPath $File) {
            [IO.File]::Replace("$File.new", $File, "$File.old")
        } else {
            [IO.File]::Move("$File.new", $File)
        }
    }
}

# Returns the path of the add-in's options for the Outlook profile, and registers the profile if necessary.
function Get-OptionsFile {
    $base = if (Get-RegistryValue "$AddInKey\StoreAppDataInRoamingFolder") { $env:APPDATA } else { $env:LOCALAPPDATA }
    $file = [IO.Path]::Combine($base, 'CalDavSynchronizer', 'profiles.xml')
    $profiles = Read-Document $file 'ArrayOfProfileEntry'
    $entry = Select-Node $profiles '/*/ProfileEntry' | Where-Object { $_.GetAttribute('ProfileName') -eq $ProfileName } |
        Select-Object -First 1
    if (-not $entry) {
        $entry = $profiles.DocumentElement.AppendChild($profiles.CreateElement('ProfileEntry'))
        $entry.SetAttribute('ProfileName', $ProfileName)
        $entry.SetAttribute('ConfigFileName', 'options.xml')
        $entry.SetAttribute('DataDirectoryName', "$([guid]::NewGuid())")
        Save-Document $profiles $file
    }
    [IO.Path]::Combine($base, 'CalDavSynchronizer', $entry.GetAttribute('DataDirectoryName'), $entry.GetAttribute('ConfigFileName'))
}

# Reads an Options element. An entry connects one collection to one Outlook folder, and its Id names the
# add-in's cache of the items that it has synchronised.
function ConvertTo-Entry([xml.XmlNode] $Element, [string] $Directory) {
    $id = Select-Text $Element 'Id'
    $cache = [IO.FileInfo] [IO.Path]::Combine($Directory, "$id", 'relations.xml')
    [pscustomobject] @{
        Element   = $Element
        Id        = $id
        IsManaged = "$(Select-Text $Element 'Name')".StartsWith($EntryPrefix)
        Path      = ("$(Select-Text $Element 'CalenderUrl')" -replace '^\w+://[^/]*').TrimEnd('/') + '/'
        Mode      = Select-Text $Element 'SynchronizationMode'
        EntryId   = Select-Text $Element 'OutlookFolderEntryId'
        StoreId   = Select-Text $Element 'OutlookFolderStoreId'
        Inactive  = (Select-Text $Element 'Inactive') -eq 'true'
        HasCache  = $cache.Exists -and (Select-String -LiteralPath $cache.FullName -Pattern 'AtypeId' -Quiet)
    }
}

function Test-Folder([object] $Entry, [object] $Folder) {
    $Entry.EntryId -eq $Folder.EntryID -and $Entry.StoreId -eq $Folder.StoreID
}

function Get-UnusedName([object] $Parent, [string] $Name) {
    $taken = @($Parent.Folders | ForEach-Object { $_.Name })
    $unused = $Name
    for ($number = 2; $unused -in $taken; $number++) { $unused = "$Name $number" }
    $unused
}

# Returns the collection's folder, which is null if a dry run would create it. The script never adopts a
# subfolder by its name, or after the mode has changed: a read-only entry erases what the server lacks.
function Get-Folder([object] $Collection, [object] $Parent, [object[]] $Candidates) {
    if ($Collection.IsDefault) { return $Parent }
    foreach ($folder in $Parent.Folders) {
        if ($Candidates | Where-Object { Test-Folder $_ $folder }) { return $folder }
    }
    $name = Get-UnusedName $Parent $Collection.Name
    Invoke-Change "Create the folder '$name' in '$($Parent.Name)'" {
        $created = $Parent.Folders.Add($name, $FolderTypes[$Collection.Kind])
        if ($Collection.Kind -eq 'Contact') { $created.ShowAsOutlookAB = $true }
        $created
    }
}

# The add-in deletes from the server each item that is in its cache but not in the folder. An Id is
# therefore kept only for the same collection, mode and folder, and not if that folder has become empty.
function Get-CacheId([object] $Previous, [object] $Folder) {
    $isValid = $Previous -and -not ($Previous.HasCache -and $Folder.Items.Count -eq 0)
    if ($isValid) { $Previous.Id } else { "$([guid]::NewGuid())" }
}

function Add-Values([xml.XmlElement] $Parent, [Collections.IDictionary] $Values) {
    foreach ($name in $Values.Keys) {
        $text = if ($Values[$name] -is [bool]) { "$($Values[$name])".ToLowerInvariant() } else { "$($Values[$name])" }
        $Parent.AppendChild($Parent.OwnerDocument.CreateElement($name)).InnerText = $text
    }
}

# The add-in reads an omitted switch as false, whatever default its dialog shows.
function Get-Mapping([object] $Collection) {
    $reminders = if ($Collection.Mode -eq $TwoWay) { 'JustUpcoming' } else { 'false' }
    switch ($Collection.Kind) {
        'Event' {
            [ordered] @{
                MapReminder            = $reminders
                MapAttendees           = $true
                ScheduleAgentClient    = $true
                OrganizerAsDelegate    = [bool] $Collection.ActsFor
                MapBody                = $true
                UseGlobalAppointmentID = $true
            }
        }
        'Task' { [ordered] @{ MapReminder = $reminders; MapPriority = $true; MapBody = $true; MapRecurringTasks = $true } }
        'Contact' { [ordered] @{ MapAnniversary = $true; MapBirthday = $true; MapContactPhoto = $true; KeepOutlookFileAs = $true } }
    }
}

function Add-Entry([xml] $Options, [object] $Collection, [object] $Folder, [object] $Account, [object] $Previous) {
    $element = $Options.DocumentElement.AppendChild($Options.CreateElement('Options'))
    Add-Values $element ([ordered] @{
        Inactive                             = [bool] ($Previous -and $Previous.Inactive)
        Name                                 = $EntryPrefix + $Collection.Name
        Id                                   = Get-CacheId $Previous $Folder
        OutlookFolderEntryId                 = $Folder.EntryID
        OutlookFolderStoreId                 = $Folder.StoreID
        OutlookFolderAccountName             = $Account.DisplayName
        IgnoreSynchronizationTimeRange       = $true
        SynchronizationMode                  = $Collection.Mode
        ConflictResolution                   = 'ServerWins'
        CalenderUrl                          = $Settings.server + $Collection.Path
        EmailAddress                         = if ($Collection.ActsFor) { $Collection.ActsFor } else { $Account.SmtpAddress }
        UserName                             = $Account.SmtpAddress
        SynchronizationIntervalInMinutes     = if ($Collection.IsDefault) { 1 } else { 5 }
        # A sync-collection report cannot tell events from tasks.
        UseWebDavCollectionSync              = -not $Collection.IsMixed
        UseAccountPassword                   = $true
        ForceBasicAuthentication             = $true
        EnableChangeTriggeredSynchronization = $true
        IsChunkedSynchronizationEnabled      = $true
    })
    $type = $Options.CreateAttribute('xsi', 'type', 'http://www.w3.org/2001/XMLSchema-instance')
    $type.Value = "$($Collection.Kind)MappingConfiguration"
    $mapping = $element.AppendChild($Options.CreateElement('MappingConfiguration'))
    $null = $mapping.Attributes.Append($type)
    Add-Values $mapping (Get-Mapping $Collection)
}

# Adds the entries for one kind of collection, and marks the subfolders that have lost theirs.
function Connect-Folders([xml] $Options, [object[]] $Collections, [object] $Parent, [object] $Account, [object[]] $Entries) {
    $managed = @($Entries | Where-Object { $_.IsManaged })
    $manual = @($Entries | Where-Object { -not $_.IsManaged })
    $connected = @($manual | ForEach-Object { $_.EntryId })
    foreach ($collection in $Collections) {
        # Two entries for one folder would copy each collection into the other.
        if ($manual | Where-Object { $_.Path -ceq $collection.Path -or ($collection.IsDefault -and (Test-Folder $_ $Parent)) }) {
            Write-Host "Skipped '$($collection.Name)', because the user has set up the collection or its folder."
            continue
        }
        $candidates = @($managed | Where-Object {
            $_.Path -ceq $collection.Path -and $_.Mode -eq $collection.Mode -and $_.EntryId -notin $connected
        })
        $folder = Get-Folder $collection $Parent $candidates
        $direction = if ($collection.Mode -eq $TwoWay) { 'in both directions' } else { 'read-only' }
        Write-Host "'$($collection.Name)' is synchronised $direction."
        if (-not $folder) { continue }
        $previous = $candidates | Where-Object { Test-Folder $_ $folder } | Select-Object -First 1
        Add-Entry $Options $collection $folder $Account $previous
        $connected += $folder.EntryID
    }
    foreach ($folder in @($Parent.Folders)) {
        if ($folder.EntryID -in $connected -or -not ($managed | Where-Object { Test-Folder $_ $folder })) { continue }
        $name = Get-UnusedName $Parent "$($folder.Name) (disconnected)"
        Invoke-Change "Rename the folder '$($folder.Name)' to '$name'" { $folder.Name = $name }
    }
}

function Update-AddIn([object] $Session, [object] $User, [object[]] $Collections) {
    if ($Session.CurrentProfileName -ne $ProfileName) {
        throw "Outlook is running with the profile $($Session.CurrentProfileName) instead of $ProfileName."
    }
    $account = $Session.Accounts | Where-Object { $_.SmtpAddress -in $User.Addresses } | Select-Object -First 1
    if (-not $account) { throw "The Outlook profile has no account for $($User.Addresses -join ' or ')." }

    $file = Get-OptionsFile
    $options = Read-Document $file 'ArrayOfOptions'
    $before = $options.OuterXml
    $entries = @(Select-Node $options '/*/Options' | ForEach-Object { ConvertTo-Entry $_ ([IO.Path]::GetDirectoryName($file)) })
    $entries | Where-Object { $_.IsManaged } | ForEach-Object { $null = $options.DocumentElement.RemoveChild($_.Element) }
    foreach ($kind in 'Event', 'Contact', 'Task') {
        $ofKind = @($Collections | Where-Object { $_.Kind -eq $kind })
        Connect-Folders $options $ofKind $Session.GetDefaultFolder($FolderTypes[$kind]) $account $entries
    }
    if ($options.OuterXml -cne $before) { Save-Document $options $file }
}

function Install-Outlook {
    Set-Preferences
    if (-not (Test-Path -LiteralPath "HKCU:\$OutlookKey\Profiles\$ProfileName")) {
        Request-ProfileImport
        return
    }
    # Everything is read before Outlook is touched, so that a failed request disconnects nothing.
    $root = Find-Properties '/dav/' 0 '<d:current-user-principal/>'
    $user = Get-Principal (Select-Text $root './/d:current-user-principal/d:href')
    $collections = @(Get-Collections $user)

    $outlook = New-Object -ComObject Outlook.Application
    try {
        $session = $outlook.GetNamespace('MAPI')
        $session.Logon($ProfileName, '', $false, $false)
        Update-AddIn $session $user $collections
    } finally {
        # Without a window, Outlook was started for this script. The add-in reads its options at a start.
        if ($outlook.Explorers.Count -eq 0 -and $outlook.Inspectors.Count -eq 0) { $outlook.Quit() }
    }
}

$Settings = Get-Content -LiteralPath ([IO.Path]::Combine($PSScriptRoot, 'posthouse-outlook.json')) -Raw -Encoding UTF8 | ConvertFrom-Json
$Shell = New-Object -ComObject WScript.Shell

# Zero leaves the choice to Windows. The other default of the .NET Framework ends at TLS 1.0.
if ([int] [Net.ServicePointManager]::SecurityProtocol -ne 0) {
    [Net.ServicePointManager]::SecurityProtocol = [Net.ServicePointManager]::SecurityProtocol -bor [Net.SecurityProtocolType]::Tls12
}

# Nobody sees the output of a logon script.
if (-not $DryRun) { $null = Start-Transcript -LiteralPath ([IO.Path]::Combine($env:LOCALAPPDATA, 'posthouse-outlook.log')) }
try {
    Install-Outlook
} catch {
    Write-Host "Failed: $_"
    exit 1
} finally {
    if (-not $DryRun) { $null = Stop-Transcript }
}
exit 0
