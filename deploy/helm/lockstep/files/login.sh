# Creates the user of the backup pod. Each revision does so, since restored data has another password for it.

hash=$(printf %s "$BACKUP_PASSWORD" | sha256sum)
until cli ACL SETUSER "$BACKUP_USER" reset on "#${hash%% *}" '+lockstep|status' '+lockstep|snapshot' '+lockstep|log'; do
    sleep 1
done
