# Runs the logon script for Outlook without options, as the domain user alice, who has a Kerberos ticket.
param([string] $Package)

$ErrorActionPreference = 'Stop'
. "$PSScriptRoot/outlook_stand_in.ps1"

$Computer = New-Computer $Package
$Computer.Outlook.Accounts[0].SmtpAddress = 'alice@example.test'
& "$Package/posthouse-outlook.ps1"
if ($LASTEXITCODE) { exit 1 }
$names = (Get-Entries).Name -join ', '
if ($names -ne 'Posthouse: Calendar, Posthouse: Contacts, Posthouse: Tasks') { throw "The entries are: $names" }
